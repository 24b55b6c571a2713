import { mkdtempSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { afterAll, describe, expect, it } from 'vitest';
import { connect, prefix } from '../../src/index.js';
import { devServer } from '../../src/testing/index.js';
import { documentedTable } from '../operations/document.js';
import { idOf } from '../project/tables.js';
import { isFullSize } from '../support/full-size.js';
import { mentioning } from '../support/mentioning.js';
import { ConclaveProgram, type ExitResult } from './conclave-program.js';

/** A command line, and the input that it gets on stdin. */
type Use = readonly [args: readonly string[], stdin?: Iterable<string | Buffer>];

/** Yields about `bytes` of `unit`, between `head` and `tail`, without holding them in memory. */
function* repeated(unit: string, bytes: number, [head, tail] = ['', '']): Generator<string | Buffer> {
  yield head;
  const chunk = Buffer.from(unit.repeat(10_000));
  for (let sent = 0; sent < bytes; sent += chunk.length) yield chunk;
  yield tail;
}

const words = (line: string): string[] => line.split(' ');
const names = (count: number): string[] => Array.from({ length: count }, (_, i) => `n${i}`);
const jsonString = (bytes: number, unit = 'x'): Iterable<string | Buffer> =>
  repeated(unit, bytes, ['"', '"']);
const txnOf = (puts: readonly string[]): string =>
  JSON.stringify({ then: ['k', ...puts].map((put) => ({ put, value: 'new' })) });

const folder = mkdtempSync(join(tmpdir(), 'conclave-limits-'));
const sparseFile = join(folder, 'large');

/** For each row of the tables, the commands that exceed it with size `count`, or why none can. */
const uses: Readonly<Record<string, string | ((count: number) => readonly Use[])>> = {
  'name-bytes': (count) =>
    [
      'lock NAME -- true',
      'rwlock NAME --write -- true',
      'semaphore NAME --limit 1 -- true',
      'elect NAME -- true',
      'barrier meet NAME --parties 2',
      'barrier close NAME',
      'queue push NAME a',
      'queue push q a --id NAME',
      'queue push q a --group NAME',
      'config set NAME 1',
      'members NAME',
    ].map((line) => [words(line.replace('NAME', 'x'.repeat(count)))]),
  'once-name-bytes': 'no command calls once',
  'multi-lock-names': (count) => [[['lock', ...names(count), '--', 'true']]],
  'delayed-multi-lock-names': (count) => [[['lock', ...names(count), ...words('--lock-delay 1s -- true')]]],
  'barrier-parties': (count) => [[words(`barrier meet b --parties ${count}`)]],
  'group-shards': (count) => [[words(`members g --shards ${count}`)]],
  'candidate-bytes': 'the value of elect is an argument, which the operating system limits to less',
  'member-bytes': 'no command joins a group',
  'job-bytes': (count) => [
    [words('queue push q -'), repeated('x', count)],
    // 100 times the limit is also beyond `stdin-bytes`, so these stay just below that.
    [words('queue push q - --as json'), jsonString(count / 3)],
    [words('queue push q - --as json'), repeated('{},', count / 3, ['[', '{}]'])],
    [words('config set c -'), jsonString(count / 3, '\\n')],
    [words('config set c -'), repeated('x', count / 3, ['"€', '"'])],
  ],
  'job-page': 'queue jobs reads as many pages as --limit needs',
  'schedule-bytes': 'no command creates a schedule',
  'cron-length': 'no command creates a schedule',
  'once-bytes': 'no command calls once',
  'txn-operations': (count) => [[words('kv txn'), [txnOf(names(count))]]],
  'stdin-bytes': (count) => [
    [words('kv put k -'), repeated('x', count)],
    [words('kv txn'), repeated(' ', count, [txnOf([]), ''])],
    [words('config set c -'), jsonString(count, ' ')],
    [words('queue push q - --as json'), jsonString(count, ' ')],
  ],
  'json-punctuation': (count) => [
    [words('kv txn'), repeated('{"del":"k"},', count / 3, ['{"then":[', '{}]}'])],
  ],
  'file-bytes': (count) => {
    writeFileSync(sparseFile, '');
    truncateSync(sparseFile, count);
    return [
      'ls --ca',
      'ls --cert',
      'ls --key',
      'ls --username u --password-file',
      'ui --port 0 --token-file',
    ].map((line) => [[...words(line), sparseFile]]);
  },
};

const server = await devServer();
const client = await connect({ endpoints: [server.address] });
await client.store.put('k', 'old');
await client.config('c').set('old', { force: true });
await client.queue('q').enqueue('old');
afterAll(async () => {
  await client.close();
  await server.close();
  rmSync(folder, { recursive: true });
});

async function runInSmallHeap([args, stdin = []]: Use): Promise<ExitResult> {
  await using program = new ConclaveProgram(args, {
    CONCLAVE_ENDPOINTS: server.address,
    NODE_OPTIONS: '--max-old-space-size=256',
  });
  await pipeline(Readable.from(stdin), program.child.stdin!).catch(() => {}); // it stops reading
  return await program.ended;
}

async function expectRejection(use: Use, limit: number): Promise<void> {
  const stored = async (): Promise<unknown> => (await client.store.get(prefix(''))).kvs;
  const before = await stored();

  const { status, stdout, stderr } = await runInSmallHeap(use);

  expect({ status, stdout, stderr: stderr.slice(0, 1_000) }).toEqual({
    status: 64,
    stdout: '',
    stderr: expect.stringMatching(mentioning(limit)) as unknown,
  });
  expect(stderr.length).toBeLessThan(1_000);
  expect(await stored()).toEqual(before);
}

const rows = [...documentedTable('limit-table'), ...documentedTable('input-limit-table')];

it('each documented limit has commands that exceed it, or a reason why none can', () => {
  expect(rows.map(idOf).sort()).toEqual(Object.keys(uses).sort());
});

// limits.md: limits
describe('in a heap of 256 MB, input of 100 times the limit is rejected and changes nothing', () => {
  for (const row of rows) {
    const id = idOf(row);
    const limit = Number(row[1]?.replaceAll(',', ''));
    const usesOf = uses[id];
    if (typeof usesOf !== 'function') continue;
    const inCi = ['job-bytes', 'stdin-bytes', 'file-bytes'].includes(id) ? 1 : 0;
    for (const use of usesOf(100 * limit).slice(0, isFullSize ? undefined : inCi))
      it(`${id}: ${use[0].join(' ').replace(sparseFile, 'FILE').slice(0, 50)}`, () =>
        expectRejection(use, limit));
  }
});

if (isFullSize) {
  // The first is the deepest value that is parsed.
  it.each([450_000, 16_000_000])('a value nested %i deep is rejected', async (depth) => {
    for (const line of ['config set c -', 'queue push q - --as json'])
      await expectRejection([words(line), ['['.repeat(depth), '0', ']'.repeat(depth)]], 900_000);
  });

  // limits.md: limits
  it.each([1_600_000, 33_000_000])("kv put of %i bytes names etcd's request limit", (bytes) =>
    expectRejection([words('kv put k -'), repeated('x', bytes)], 1_572_864),
  );

  // limits.md: limits
  it('a command that prints 100 times the limit of a result completes its job', async () => {
    const queue = client.queue('exports');
    await queue.enqueue('', { id: 'january' });
    const args = words('queue work exports --until-empty -- head -c 90000000 /dev/zero');

    const { status, stdout } = await runInSmallHeap([args]);

    expect([status, stdout.length]).toEqual([0, 90_000_000]);
    expect(await queue.get('january')).toMatchObject({ state: 'completed' });
  });
}
