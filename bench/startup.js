// `npm run bench -- startup`: how long the package takes to load, compared with the latest release.
import { execFileSync } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { parseArgs } from 'node:util';
import { unpackRelease } from '../scripts/unpack-release.js';
import { previous } from './comparison/previous-release.js';
import { formatMedian, median } from './comparison/statistics.js';
import { writeResults } from './comparison/results-file.js';
import { machine, table } from './comparison/report.js';

const root = fileURLToPath(new URL('..', import.meta.url));
const evaluate = (code) => ['--input-type=module', '--eval', code];
const programs = {
  "`import 'conclave'`": evaluate("import 'conclave'"),
  '`conclave --version`': ['dist/cli/main.js', '--version'],
};

export function main(args) {
  const flag = { type: 'boolean' };
  const { values } = parseArgs({ args, options: { tiny: flag, full: flag, write: flag } });
  if (values.write && (!values.full || values.tiny)) throw new Error('--write needs --full');
  const rounds = values.tiny ? 1 : values.full ? 11 : 5;
  const released = unpackRelease(root, previous.commit);
  const rows = Object.entries(programs).map(([title, program]) => {
    const measureRound = () => [timeMs(root, evaluate('')), timeMs(root, program), timeMs(released, program)];
    measureRound(); // fills the page cache
    const samples = Array.from({ length: rounds }, measureRound);
    const nodeMs = median(samples.map(([ms]) => ms)).value;
    const [current, old] = [1, 2].map((i) => median(samples.map((round) => round[i] - nodeMs)));
    const times = [current, old].map((ms) => `${formatMedian(ms)} ms`);
    return [title, ...times, (current.value / old.value).toFixed(2)];
  });
  const parts = {
    'startup machine': machine([]),
    'startup times': table([['Program', 'Conclave', previous.title, 'Ratio'], ...rows]),
  };
  console.log(Object.values(parts).join('\n\n'));
  if (values.write) writeResults(parts);
}

function timeMs(cwd, args) {
  const started = performance.now();
  execFileSync(process.execPath, args, { cwd });
  return performance.now() - started;
}
