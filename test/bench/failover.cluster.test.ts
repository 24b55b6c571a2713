import { expect, it } from 'vitest';
import { root, run } from '../project/program.js';

it('the failover benchmark measures every kind of operation', { timeout: 120_000 }, async () => {
  const command = ['bench/main.js', 'failover', '--tiny', '--peers', 'conclave', '--only', 'leader-killed'];
  const output = await run(process.execPath, command, { cwd: root, timeoutMs: 110_000 });

  expect(output.match(/\| (lock|election|queue) \| (over )?[\d.]+ s/g)).toHaveLength(3);
});
