import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { cpus } from 'node:os';
import { rules } from '../history/rules.js';
import type { Check } from './check.js';

/** What was run under one heading. */
export interface Part {
  readonly title: string;
  /** What the figures mean; for people. */
  readonly text: string;
  readonly checks: readonly Check[];
  readonly seconds: number;
}

const intro = `# Evidence

The figures of the last long runs, written by the runs themselves: \`npm run chaos:long\`, or one part after the other with \`--only\`. What is
promised is in [guarantees](../reference/guarantees.md), how this works in \`test/README.md\`. Times are of a machine that
others used, too: they say what was waited for, not how fast it is.

Not played here: counters, ids, \`atomically\`, schedules (these have tests of
their own, most of them with faults); versions of etcd and of Node other than those below (\`npm run test:cluster\` plays etcd 3.5
and 3.6, too).
`;

export interface PageOptions {
  /** Of all parts there are, in their order. */
  readonly titles: readonly string[];
  /** Where the part was run: see `factsOf`. */
  readonly facts: string;
  /** Only some of its checks were run: the others stay as they are. @default false */
  readonly isAddition?: boolean;
}

/** Writes what docs/internals/evidence.md says of this part. */
export function writeEvidence(root: string, part: Part, options: PageOptions): void {
  const path = `${root}docs/internals/evidence.md`;
  writeFileSync(path, pageWith(readFileSync(path, 'utf8'), part, options));
}

/** The page with this part in the place of what it said of it. */
export function pageWith(page: string, part: Part, { titles, facts, isAddition }: PageOptions): string {
  const sections = new Map(
    page
      .split(/^(?=## )/m)
      .slice(1)
      .map((section) => [/^## (.*)/.exec(section)?.[1], section.trimEnd()]),
  );
  const former = isAddition ? sections.get(part.title) : undefined;
  sections.set(part.title, former ? withRows(former, part, facts) : sectionOf(part, facts));
  const shown = titles.flatMap((title) => sections.get(title) ?? []);
  const count = (state: Check['state']): number => shown.join('\n').split(`| ${state} |`).length - 1;
  const sum = `**${count('passed')} checks passed, ${count('failed')} failed, ${count('skipped')} skipped.**`;
  return [intro, sum, '', ...shown.flatMap((section) => [section, '']), ...legend].join('\n');
}

/** Which commit is run, and on what. To be asked before anything is written. */
export function factsOf(root: string): string {
  const run = (program: string, ...args: readonly string[]): string =>
    execFileSync(program, args, { cwd: root, encoding: 'utf8' }).split('\n')[0] ?? '';
  const commit = run('git', 'describe', '--always', '--dirty', '--exclude=*');
  const kernel = readFileSync('/proc/sys/kernel/osrelease', 'utf8').trim();
  const machine = `${cpus().length} cores, Linux ${kernel}`;
  return `Commit ${commit}, ${new Date().toISOString().slice(0, 10)}; Node ${process.version}, ${run('etcd', '--version')}, ${machine}`;
}

/** Of the words before the colon of a complaint. */
const legend = [
  '## Rules',
  '',
  '| rule | what must be so |',
  '|---|---|',
  ...Object.entries(rules).map(([rule, what]) => `| ${rule} | ${what} |`),
  '',
];

/** The section with these checks in the place of former ones of the same name. */
function withRows(section: string, { checks }: Part, facts: string): string {
  const [commit] = facts.split(',');
  return checks.reduce((text, { figures = '', ...check }) => {
    const row = rowOf({ ...check, figures: `${figures}; repeated: ${commit}` });
    const start = row.slice(0, row.indexOf(' | ') + 3);
    return text
      .split('\n')
      .map((line) => (line.startsWith(start) ? row : line))
      .join('\n');
  }, section);
}

function rowOf({ name, state, figures, reason }: Check): string {
  const cells = [name, state, [figures, reason].filter((part) => part).join('; ')];
  return `| ${cells.map((cell) => cell.replaceAll('|', '\\|').replaceAll('\n', ' ')).join(' | ')} |`;
}

function sectionOf({ title, text, checks, seconds }: Part, facts: string): string {
  const table = ['| what | result | figures |', '|---|---|---|', ...checks.map(rowOf)];
  return [`## ${title}`, '', text, '', ...table, '', `${facts}; ${Math.round(seconds)} s.`].join('\n');
}
