// Formats the results as Markdown, with one part per marker in results.md.
import { readFileSync } from 'node:fs';
import { cpus, release } from 'node:os';
import { maxSpread, repeatFactor } from './rounds.js';
import { formatMedian, formatNumber, formatWithSpread, isNoisy } from './statistics.js';

/** The heading of each table that compares the peers, and the function that formats its cells. */
const matrices = {
  rates: ['Operations per second', ({ rate }) => formatWithSpread(rate)],
  times: ['Time', ({ elapsedMs }) => formatWithSpread(elapsedMs, ' ms')],
  costs: ['Cost per operation', costs],
  latencies: ['Latency, p50 / p99', latency],
  'round trips': ['Round trip, p50 / p99', ({ roundTrips }) => formatPercentiles(roundTrips)],
};

const tablesOf = ({ tables = ['rates', 'costs'] }) => tables;

/**
 * @param {object} measured
 * @param {import('./main.js').Suite} measured.suite
 * @param {import('./testbed.js').Testbed} measured.testbed
 * @param {import('./rounds.js').Comparison[]} measured.compared
 * @param {{ title: string, figures: string }[]} measured.stressTests
 * @returns {Record<string, string>} the parts, by marker name
 */
export function report({ suite: { markerPrefix, peers, baseline }, testbed, compared, stressTests }) {
  // The part of a title after a comma is a configuration of the library.
  const libraries = Object.keys(testbed.drivers)
    .map((name) => peers[name])
    .flatMap(({ title, version }) => (version ? `${title.split(',')[0]} ${version}` : []));
  const parts = {
    machine: [
      machine([...testbed.versions, ...new Set(libraries)]),
      repeats(compared),
      faults(peers, testbed, compared),
    ]
      .filter(Boolean)
      .join('\n\n'),
  };
  for (const [name, format] of Object.entries(matrices)) {
    const rows = compared.filter(({ scenario }) => tablesOf(scenario).includes(name));
    if (rows.length === 0) continue;
    const lines = matrix(format, rows, peers, testbed.missing);
    parts[name] = table(name === 'times' ? withRatios(lines, rows, baseline) : lines);
  }
  if (stressTests.length > 0)
    parts.stress = table([
      ['Scenario', 'Result'],
      ...stressTests.map(({ title, figures }) => [title, figures]),
    ]);
  return Object.fromEntries(Object.entries(parts).map(([name, part]) => [markerPrefix + name, part]));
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
    baseline in results && !Object.values(results).some(({ elapsedMs }) => isNoisy(elapsedMs))
      ? formatNumber(results.conclave.elapsedMs.value / results[baseline].elapsedMs.value)
      : '';
  const column = ['Ratio', ...rows.map(ratio)];
  return lines.map((cells, index) => [...cells, column[index]]);
}

/** Names the scenarios that were measured again with longer rounds. */
function repeats(compared) {
  const titles = compared.filter(({ isRepeated }) => isRepeated).map(({ scenario }) => scenario.title);
  if (titles.length === 0) return '';
  return `Repeated with rounds ${repeatFactor} times as long, because a figure varied by over ${maxSpread}%: ${titles.join('; ')}.`;
}

/** Returns a table with a row for each peer that was skipped, failed or misbehaved. */
function faults(peers, { missing, drivers }, compared) {
  const failures = compared.flatMap(({ scenario, faults }) =>
    Object.entries(faults).map(([name, fault]) => [name, `Failed in "${scenario.title}": ${fault}`]),
  );
  // Variants share a driver, so attribute its faults to the first peer that uses it.
  const firstUsing = (driver) => Object.keys(drivers).find((name) => drivers[name] === driver);
  const rows = [
    ...Object.entries(missing).map(([name, reason]) => [name, `Skipped: ${reason}`]),
    ...failures,
    ...[...new Set(Object.values(drivers))].flatMap((driver) =>
      (driver.faults ?? []).map((fault) => [firstUsing(driver), fault]),
    ),
  ];
  const toCell = (text) => text.replaceAll(/[\s|]+/g, ' ');
  return table([['Library', 'Fault'], ...rows.map(([name, text]) => [peers[name].title, toCell(text)])]);
}

function latency({ latencies, rate }, { task }) {
  if (latencies.p50 === undefined) return 'no samples';
  const load = task.use === 'lock' ? '' : ` at ${formatMedian(rate)} jobs/s`;
  return formatPercentiles(latencies) + load;
}

function formatPercentiles({ p50, p99 }) {
  return `${formatMedian(p50)} / ${formatMedian(p99)} ms`;
}

/** Formats the client and server CPU time, followed by the number of etcd writes or requests. */
function costs({ cpuMs, serverCpuMs, commits, requests }) {
  const counted = { write: commits, request: requests };
  return [
    `${formatMedian(cpuMs)}${Number.isFinite(serverCpuMs.value) ? ` + ${formatMedian(serverCpuMs)}` : ''} ms`,
    ...Object.entries(counted)
      .filter(([, count]) => Number.isFinite(count?.value))
      .map(([unit, count]) => `${formatMedian(count)} ${formatMedian(count) === '1' ? unit : `${unit}s`}`),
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
