import { expect, it } from 'vitest';
import { root, run } from '../project/program.js';

it('the size benchmark measures both sizes in both builds', async () => {
  const options = ['--only', 'groups', '--sizes', '100,200', '--peers', 'conclave,checkout'];
  const output = await run(process.execPath, ['bench/main.js', 'size', ...options], {
    cwd: root,
    env: { BENCH_CHECKOUT: root },
  });

  expect(output.match(/^\| groups \| enqueue \| \w+ (\| [\d.,]+ \/ [\d.,]+ ){4}\|$/gm)).toHaveLength(2);
});
