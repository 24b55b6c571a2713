// Formats the results as Markdown, with one part per marker on the performance page.
import { cpus, release } from 'node:os';
import { inShort } from './median.js';

/**
 * @param {object} measured
 * @param {import('./main.js').Subject} measured.subject
 * @param {import('./field.js').Field} measured.field
 * @param {{ scenario: import('./scenarios.js').Scenario, results: object }[]} measured.compared
 * @param {{ what: string, figures: string }[]} measured.extremes
 * @returns {Record<string, string>} the parts, by marker name
 */
export function report({
  subject: { marks, peers },
  field: { versions, missing, sides },
  compared,
  extremes,
}) {
  const names = Object.keys(peers).filter((name) => compared.some(({ results }) => name in results));
  const matrix = (unit, cell) =>
    table([
      [unit, ...names.map((name) => peers[name].title)],
      ...compared.map(({ scenario, results }) => [
        scenario.title,
        ...names.map((name) => (name in results ? cell(results[name]) : '')),
      ]),
    ]);
  const faults = [...new Set(Object.values(sides))].flatMap((side) => side.faults ?? []);
  const notes = [...missing.map((each) => `Skipped: ${each}.`), ...faults];
  return {
    [`${marks}machine`]: [machine(versions), ...notes].join('\n'),
    [`${marks}rates`]: matrix(
      'Operations per second',
      ({ rate }) => `${inShort(rate.value)} ± ${rate.spread} %`,
    ),
    [`${marks}costs`]: matrix('Cost per operation', costs),
    ...(extremes.length > 0 && {
      [`${marks}extremes`]: table([
        ['Scenario', 'Result'],
        ...extremes.map(({ what, figures }) => [what, figures]),
      ]),
    }),
  };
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
function table([heading, ...rows]) {
  if (rows.length === 0) return '';
  const line = (cells) => `| ${cells.join(' | ')} |`;
  return [line(heading), line(heading.map(() => '---')), ...rows.map(line)].join('\n');
}

function machine(versions) {
  const programs = [`Node ${process.version}`, ...versions];
  return `${cpus().length} cores (${cpus()[0].model}), Linux ${release()}, ${programs.join(', ')}`;
}
