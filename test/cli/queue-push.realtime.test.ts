import { Readable } from 'node:stream';
import { expect, it, onTestFinished, vi } from 'vitest';
import { queuePush } from '../../src/cli/commands/queue/push.js';
import { Conclave, connect } from '../../src/index.js';
import { devServer } from '../../src/testing/index.js';

it('queue push limits the length of a line of text, but not of JSON', async () => {
  const server = await devServer();
  onTestFinished(() => server.close());
  onTestFinished(() => void vi.restoreAllMocks());
  for (const stream of [process.stdout, process.stderr]) vi.spyOn(stream, 'write').mockReturnValue(true);
  const push = (line: string, format: string): Promise<unknown> => {
    vi.spyOn(process, 'stdin', 'get').mockReturnValue(Readable.from([Buffer.from(line)]) as never);
    return queuePush.run(['q', '-', '--as', format, '--endpoints', server.address]);
  };
  const escaped = `"${'\\u0061'.repeat(200_000)}"`;

  await push('a'.repeat(899_998), 'text');
  await push(escaped, 'json');
  await expect(push(escaped, 'text')).rejects.toThrow(/line 1 .* 900000/);
});

it('queue push reports the jobs that it stored before a failure', async () => {
  const server = await devServer();
  onTestFinished(() => server.close());
  await using client = await connect({ endpoints: [server.address] });
  // Two of these lines fit in a transaction, and the queue has room for one transaction.
  const lines = Buffer.from(`${'x'.repeat(600_000)}\n`.repeat(3));
  const queue = client.queue('q', { maxSize: 2 });
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(Conclave.prototype, 'queue').mockReturnValue(queue as never);
  vi.spyOn(process, 'stdin', 'get').mockReturnValue(Readable.from([lines]) as never);
  const stdout = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);

  await expect(queuePush.run(['q', '-', '--json', '--endpoints', server.address])).rejects.toThrow('is full');

  expect(stdout.mock.calls.join('').match(/"created":\s*true/g)).toHaveLength(2);
  expect(stderr.mock.calls.join('')).toContain('at least 2 enqueued before the command stopped');
  expect(await queue.inspect()).toMatchObject({ ready: 2 });
});
