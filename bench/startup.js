// `npm run bench -- startup`: how long the package takes to load.
import { execFileSync } from 'node:child_process';
import { parseArgs } from 'node:util';
import { builds } from './comparison/builds.js';
import { formatMedian, median } from './comparison/statistics.js';
import { writeResults } from './comparison/results-file.js';
import { machine, table } from './comparison/report.js';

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
  const compared = Object.values(builds);
  const rows = Object.entries(programs).map(([title, program]) => {
    const measureRound = () => ({
      nodeMs: timeMs(builds.conclave.folder, evaluate('')),
      times: compared.map(({ folder }) => timeMs(folder, program)),
    });
    measureRound(); // fills the page cache
    const samples = Array.from({ length: rounds }, measureRound);
    const nodeMs = median(samples.map((round) => round.nodeMs)).value;
    const medians = compared.map((_, i) => median(samples.map(({ times }) => times[i] - nodeMs)));
    return [title, ...medians.map((ms) => `${formatMedian(ms)} ms`)];
  });
  const parts = {
    'startup machine': machine([]),
    'startup times': table([['Program', ...compared.map(({ title }) => title)], ...rows]),
  };
  console.log(Object.values(parts).join('\n\n'));
  if (values.write) writeResults(parts);
}

function timeMs(cwd, args) {
  const started = performance.now();
  execFileSync(process.execPath, args, { cwd });
  return performance.now() - started;
}
