import { expect, it } from 'vitest';
import { root, run } from '../project/program.js';

it('the startup benchmark measures the import and the CLI of both versions', async () => {
  const output = await run(process.execPath, ['bench/main.js', 'startup', '--tiny'], { cwd: root });

  expect(output.match(/\d ms \| -?[\d.,]+ ms \| -?[\d.]+ \|$/gm)).toHaveLength(2);
});
