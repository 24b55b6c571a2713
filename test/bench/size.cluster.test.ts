import { expect, it } from 'vitest';
import { root, run } from '../project/program.js';

it('the size benchmark measures both sizes in both versions', async () => {
  const options = ['--only', 'groups', '--sizes', '100,200', '--peers', 'conclave,26dedad'];
  const output = await run(process.execPath, ['bench/main.js', 'size', ...options], { cwd: root });

  expect(output.match(/^\| groups \| enqueue \| \w+ (\| [\d.,]+ \/ [\d.,]+ ){4}\|$/gm)).toHaveLength(2);
});
