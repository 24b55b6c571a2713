import { expect, it } from 'vitest';
import { root, run } from '../project/program.js';

const example = (name: string): Promise<string> =>
  run(process.execPath, [`examples/transactions/${name}.js`], { cwd: root });

it('the counter example loses updates only without a transaction', async () => {
  expect(await example('counter')).toBe(
    'read, then write:  some updates were lost\natomically:        100, after retrying conflicts\ncounter:           100\n',
  );
});

it('the transfer example finds the same total in every audit', async () => {
  expect(await example('transfer')).toMatch(
    /^transfers: [1-9]\d* completed, [1-9]\d* declined\naudits: {4}60, all with a total of 400 and no negative balance\n$/,
  );
});
