import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/index.js';
import { devServer } from '../../../src/testing/index.js';
import { programFolder, run } from '../../project/program.js';

/** A service that awaits none of its long-running calls, and receives SIGTERM while a payment is running. */
const service = `
  import { once } from 'node:events';
  import { setTimeout as sleep } from 'node:timers/promises';
  import { connect } from 'conclave';
  import { relayOutbox } from 'conclave/outbox';

  const conclave = await connect({ endpoints: process.argv[2], sessionTtlMs: 60_000, dialTimeoutMs: 30_000 });
  process.once('SIGTERM', () => void conclave.close({ drainTimeoutMs: 30_000 }));

  const untilStopped = ({ signal }) => signal.aborted || once(signal, 'abort');
  void conclave.queue('inline').work(() => {});
  void conclave.queue('child').work(new URL('handler.mjs', import.meta.url));
  void conclave.election('leader').lead(untilStopped);
  void conclave.group('workers').shards(2).run((shard, hold) => untilStopped(hold));
  void relayOutbox({ name: 'mails', queue: conclave.queue('mails'), read: () => [], remove: () => {} });
  for (const queue of [conclave.queue('inline'), conclave.queue('child')])
    await queue.waitFor((await queue.enqueue(null)).id);

  void conclave.mutex('payment').run(async (hold) => {
    process.kill(process.pid, 'SIGTERM');
    await untilStopped(hold);
    await sleep(200);
    console.log('paid');
  });
`;

it('on SIGTERM, a service that awaits nothing finishes its callbacks, releases its keys and exits with 0', async () => {
  const cwd = programFolder();
  onTestFinished(() => rmSync(cwd, { recursive: true }));
  writeFileSync(join(cwd, 'service.mjs'), service);
  writeFileSync(join(cwd, 'handler.mjs'), 'export default () => {};');
  await using server = await devServer();

  const output = await run(process.execPath, ['service.mjs', server.address], { cwd, timeoutMs: 55_000 });
  expect(output).toBe('paid\n');
  await using observer = await connect({ endpoints: server.address, dialTimeoutMs: 30_000 });
  expect((await observer.mutex('payment').inspect()).holder).toBeUndefined();
  expect((await observer.store.lease.list()).leases).toEqual([]);
});
