import { Readable } from 'node:stream';
import { expect, it, onTestFinished, vi } from 'vitest';
import { queuePush } from '../../../../src/cli/commands/queue/push.js';
import { connect, get, prefix } from '../../../../src/index.js';
import { devServer } from '../../../../src/testing/index.js';

it('queue push accepts a longer line of JSON than of text', async () => {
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

it.each([
  ['one.txt\0two.txt\0', /line 1 .*NUL/],
  ['{\n  "to": "ada"\n}\n', /line 1 .*indented JSON/],
])('queue push rejects %j, whose lines are not its values', async (input, message) => {
  const server = await devServer();
  onTestFinished(() => server.close());
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(process, 'stdin', 'get').mockReturnValue(Readable.from([Buffer.from(input)]) as never);
  const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);

  await expect(queuePush.run(['q', '-', '--endpoints', server.address])).rejects.toThrow(message);

  expect(stderr.mock.calls).toEqual([[expect.stringContaining(' 0 enqueued')]]);
});

it('queue push reports the jobs that it stored before a failure', async () => {
  const server = await devServer();
  onTestFinished(() => server.close());
  await using client = await connect({ endpoints: [server.address] });
  // Two of these lines fit in a transaction, and etcd has room for one such transaction.
  const lines = Buffer.from(`${'x'.repeat(600_000)}\n`.repeat(3));
  const { engine } = server;
  const execute = engine.execute.bind(engine);
  engine.execute = (method, request) => {
    engine.noSpace = execute('get', get(prefix('conclave/queue/q/job/'))).count > 0;
    return execute(method, request);
  };
  onTestFinished(() => void vi.restoreAllMocks());
  vi.spyOn(process, 'stdin', 'get').mockReturnValue(Readable.from([lines]) as never);
  const stdout = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);

  await expect(queuePush.run(['q', '-', '--json', '--endpoints', server.address])).rejects.toThrow(
    /space|quota/,
  );

  expect(stdout.mock.calls.join('').match(/"created":\s*true/g)).toHaveLength(2);
  expect(stderr.mock.calls.join('')).toMatch(/at least 2 enqueued .* Line 3 /);
  expect(await client.queue('q').inspect()).toMatchObject({ ready: 2 });
});

it.each([
  ['a line that is not JSON', ['1\n\n2\n', '3\n?\n4\n'], [2, 4]],
  ['a line that is too long to read', ['1\n\n2\n', '3'.repeat(6_000_000)], [2, 4]],
  ['a value that is too large', [`${'1\n\n'.repeat(45)}"${'x'.repeat(900_000)}"\n`], [40, 81]],
] as const)('queue push reports the line to resume at after %s', async (_, chunks, [count, line]) => {
  await using server = await devServer();
  await using client = await connect({ endpoints: [server.address] });
  onTestFinished(() => void vi.restoreAllMocks());
  const stdin = Readable.from(chunks.map((text) => Buffer.from(text)));
  vi.spyOn(process, 'stdin', 'get').mockReturnValue(stdin as never);
  const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);

  const pushing = queuePush.run(['q', '-', '--as', 'json', '--endpoints', server.address]);

  await expect(pushing).rejects.toMatchObject({ status: 64 });
  expect(stderr.mock.calls.join('')).toMatch(new RegExp(`: ${count} enqueued .* line ${line} `));
  expect(await client.queue('q').inspect()).toMatchObject({ ready: count });
});
