import { expect, it } from 'vitest';
import { root, run } from '../project/program.js';
import { idOf, tableIn } from '../project/tables.js';

const numberIn = (cell = ''): number => Number.parseFloat(cell.replaceAll(',', ''));

it('the history benchmark measures about the bytes per job that capacity.md states', async () => {
  const args = ['bench/main.js', 'history', '--tiny', '--only', 'backlog'];
  const documented = tableIn('docs/operations/capacity.md', 'history').find((row) => idOf(row) === 'backlog');

  const output = await run(process.execPath, args, { cwd: root });

  const ratio = numberIn(output.split('|').at(-3)) / numberIn(documented?.[2]);
  expect(Math.abs(ratio - 1)).toBeLessThan(0.2);
});
