// Formats the results as Markdown, with one part per marker in results.md.
import { readFileSync } from 'node:fs';
import { cpus, release } from 'node:os';
import { inShort } from './statistics.js';

/** The heading of each table that compares the peers, and the function that formats its cells. */
const matrices = {
  rates: ['Operations per second', ({ rate }) => `${inShort(rate.value)} ± ${rate.spread} %`],
  times: ['Time', ({ tookMs }) => `${inShort(tookMs.value)} ms ± ${tookMs.spread} %`],
  costs: ['Cost per operation', costs],
  latencies: ['Latency, p50 / p99', latency],
};

const tablesOf = ({ tables = ['rates', 'costs'] }) => tables;

/**
 * @param {object} measured
 * @param {import('./main.js').Subject} measured.subject
 * @param {import('./testbed.js').Field} measured.field
 * @param {import('./rounds.js').Comparison[]} measured.compared
 * @param {{ what: string, figures: string }[]} measured.extremes
 * @returns {Record<string, string>} the parts, by marker name
 */
export function report({ subject: { marks, peers, baseline }, field, compared, extremes }) {
  const parts = {
    machine: [machine(field.versions), faults(peers, field, compared)].filter(Boolean).join('\n\n'),
  };
  for (const [name, format] of Object.entries(matrices)) {
    const rows = compared.filter(({ scenario }) => tablesOf(scenario).includes(name));
    if (rows.length === 0) continue;
    const lines = matrix(format, rows, peers, field.missing);
    parts[name] = table(name === 'times' ? withRatios(lines, rows, baseline) : lines);
  }
  if (extremes.length > 0)
    parts.extremes = table([['Scenario', 'Result'], ...extremes.map(({ what, figures }) => [what, figures])]);
  return Object.fromEntries(Object.entries(parts).map(([name, part]) => [marks + name, part]));
}

/** Summarizes one scenario in a line. @param {import('./rounds.js').Comparison} comparison */
export function progress({ scenario, results, faults }) {
  const [, cell] = matrices[tablesOf(scenario)[0]];
  return [
    ...Object.entries(results).map(([name, figures]) => `${name} ${cell(figures, scenario)}`),
    ...Object.entries(faults).map(([name, fault]) => `${name} failed: ${fault}`),
  ].join('; ');
}

function matrix([heading, format], rows, peers, missing) {
  const cell = ({ scenario, results, faults }, name) => {
    if (name in results) return format(results[name], scenario);
    if (name in faults) return 'failed';
    return name in missing && name in scenario.peers ? 'skipped' : '';
  };
  const names = Object.keys(peers).filter((name) => rows.some((row) => cell(row, name) !== ''));
  return [
    [heading, ...names.map((name) => peers[name].title)],
    ...rows.map((row) => [row.scenario.title, ...names.map((name) => cell(row, name))]),
  ];
}

/** Appends a column with Conclave's time divided by the baseline's time. */
function withRatios(lines, rows, baseline) {
  const ratio = ({ results }) =>
    baseline in results ? inShort(results.conclave.tookMs.value / results[baseline].tookMs.value) : '';
  const column = ['Ratio', ...rows.map(ratio)];
  return lines.map((cells, index) => [...cells, column[index]]);
}

/** Returns a table with a row for each peer that was skipped, failed or misbehaved. */
function faults(peers, { missing, sides }, compared) {
  const failures = compared.flatMap(({ scenario, faults }) =>
    Object.entries(faults).map(([name, fault]) => [name, `Failed in "${scenario.title}": ${fault}`]),
  );
  // Variants share a side, so attribute its faults to the first peer that uses it.
  const firstUsing = (side) => Object.keys(sides).find((name) => sides[name] === side);
  const rows = [
    ...Object.entries(missing).map(([name, reason]) => [name, `Skipped: ${reason}`]),
    ...failures,
    ...[...new Set(Object.values(sides))].flatMap((side) =>
      (side.faults ?? []).map((fault) => [firstUsing(side), fault]),
    ),
  ];
  const inOneCell = (text) => text.replaceAll(/[\s|]+/g, ' ');
  return table([['Library', 'Fault'], ...rows.map(([name, text]) => [peers[name].title, inOneCell(text)])]);
}

function latency({ latencies: { p50, p99 }, rate }, { task }) {
  if (p50 === undefined) return 'no samples';
  const load = task.use === 'lock' ? '' : ` at ${inShort(rate.value)} jobs/s`;
  return `${inShort(p50)} / ${inShort(p99)} ms${load}`;
}

/** Formats the client and server CPU time, followed by the number of etcd writes or requests. */
function costs({ cpuMs, serverCpuMs, commits, requests }) {
  const counted = { write: commits, request: requests };
  return [
    `${inShort(cpuMs.value)}${Number.isFinite(serverCpuMs.value) ? ` + ${inShort(serverCpuMs.value)}` : ''} ms`,
    ...Object.entries(counted)
      .filter(([, count]) => Number.isFinite(count?.value))
      .map(([unit, { value }]) => `${inShort(value)} ${inShort(value) === '1' ? unit : `${unit}s`}`),
  ].join(', ');
}

/** @returns {string} an empty string if there are no rows */
export function table([heading, ...rows]) {
  if (rows.length === 0) return '';
  const line = (cells) => `| ${cells.join(' | ')} |`;
  return [line(heading), line(heading.map(() => '---')), ...rows.map(line)].join('\n');
}

export function machine(versions) {
  const { version } = JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8'));
  const programs = [`Node ${process.version}`, ...versions];
  return `Conclave ${version}, ${cpus().length} cores (${cpus()[0].model}), Linux ${release()}, ${programs.join(', ')}`;
}
