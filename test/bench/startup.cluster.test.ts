import { expect, it } from 'vitest';
import { root, run } from '../project/program.js';

it('the startup benchmark measures the import and the CLI of both builds', async () => {
  const output = await run(process.execPath, ['bench/main.js', 'startup', '--tiny'], {
    cwd: root,
    env: { BENCH_CHECKOUT: root },
  });

  expect(output.match(/\d ms \| -?[\d.,]+ ms \|$/gm)).toHaveLength(2);
});
