import { expect, it, vi } from 'vitest';
import { shellWord } from '../../../../src/base/format.js';
import type { CheckContext } from '../../../../src/cli/commands/doctor/finding.js';
import { estimateQueues } from '../../../../src/queue/read/usage.js';
import { checkSpace } from '../../../../src/cli/commands/doctor/space.js';
import { type Conclave, type MemberStatus, put, UnavailableError } from '../../../../src/index.js';
import { World } from '../../../../src/testing/index.js';
import { mentioning } from '../../../support/mentioning.js';

const mebibyte = 2 ** 20;
const nospace = ['memberID:1 alarm:NOSPACE '];

/** The context of an etcd with a quota of 2 MiB. */
function contextOf(conclave: Conclave, mebibytes: number, errors: readonly string[] = []): CheckContext {
  const size = BigInt(Math.round(mebibytes * mebibyte));
  const status = { dbSizeBytes: size, dbSizeInUseBytes: size, dbSizeQuotaBytes: 2n ** 21n, errors };
  const reachable = [{ endpoint: 'a', status: status as MemberStatus }];
  return { conclave, reachable, hasLogin: false, sessionTtlMs: 15_000 };
}

async function linesOf(world: World, context: CheckContext): Promise<string[]> {
  const findings = await world.run(checkSpace(context));
  return findings.map(({ verdict, text, advice = '' }) => `${verdict}: ${text}; ${advice}`);
}

/** Returns a client whose queue has a job of 0.3 MiB. */
async function withJob(world: World, name = 'q'): Promise<Conclave> {
  const conclave = await world.client();
  await conclave.queue(name).enqueue('x'.repeat(0.3 * mebibyte));
  return conclave;
}

it('sends no request while there is enough space', async () => {
  await using world = await World.open();
  const conclave = await withJob(world);
  const before = world.calls(conclave).length;
  expect(await linesOf(world, contextOf(conclave, 1.5))).toEqual([expect.stringMatching(/^ok/)]);
  expect(world.calls(conclave)).toHaveLength(before);
});

it('names each kind of key and its command, largest first, instead of advising a compaction', async () => {
  await using world = await World.open({ trace: false });
  const conclave = await withJob(world, "-it's");
  const queue = conclave.queue('q', { keepRecent: 100 });
  await queue.enqueue('x'.repeat(0.5 * mebibyte));
  await (await queue.receive()).fail(new Error('failed'));
  await queue.enqueue(0);
  await (await queue.receive()).ack('x'.repeat(0.7 * mebibyte));
  for (let i = 0; i < 25; i++) await queue.cancel((await queue.enqueue('x'.repeat(8_000))).id);
  world.engine.noSpace = true;

  const lines = await linesOf(world, contextOf(conclave, 2, nospace));

  expect(lines.slice(0, 2)).toEqual([
    expect.stringMatching(/^problem: .*NOSPACE.*; most of the space holds live keys/),
    expect.stringMatching(/^warning: .*; most of the space holds live keys/),
  ]);
  const endpoints = `--endpoints ${shellWord(conclave.store.endpoints.join(','))} `;
  expect(lines.filter((line) => line.includes(endpoints))).toHaveLength(4);
  expect(lines.slice(2).map((line) => line.replace(endpoints, ''))).toEqual([
    'note: the live keys of the queues in namespace conclave use about 1.7 MiB (estimated from a sample); ',
    'note: queue "q" has about 0.7 MiB in 1 retained result; to delete them: conclave queue clear-finished --namespace conclave q',
    'note: queue "q" has about 0.5 MiB in 1 dead letter; to delete them: conclave queue drop --all --namespace conclave q',
    `note: queue "-it's" has about 0.3 MiB in 1 unfinished job; to delete the waiting jobs unprocessed: conclave queue clear --namespace conclave -- '-it'\\''s'`,
    'note: queue "q" has about 0.2 MiB in 27 recent records; to delete them: conclave queue clear-finished --namespace conclave q',
  ]);
  world.engine.noSpace = false;
});

it('lists the ten largest of many equal queues, and the sum of the others', async () => {
  await using world = await World.open({ trace: false });
  const conclave = await world.client();
  for (let i = 0; i < 120; i++) await conclave.queue(`tenant-${i}`).enqueue('x'.repeat(15_000));

  const lines = await linesOf(world, contextOf(conclave, 2));

  expect(lines.filter((line) => line.includes('conclave queue clear'))).toHaveLength(10);
  expect(lines.at(-1)).toMatch(mentioning('1.6 MiB', 'not listed'));
});

it('says that the queues do not explain the size, and then advises a compaction', async () => {
  await using world = await World.open({ trace: false });
  expect(await linesOf(world, contextOf(await withJob(world), 1.9))).toEqual([
    expect.stringMatching(/^warning: .*compact and defragment/),
    expect.stringMatching(mentioning('0.3 MiB', 'does not explain', 'history', '--namespace')),
    expect.stringContaining('1 unfinished job'),
  ]);
});

it.each([
  [false, 1],
  [true, 3],
])('without the status, and with the alarm active: %s, has %i findings', async (noSpace, count) => {
  await using world = await World.open({ trace: false });
  const context = { ...contextOf(await withJob(world), 0), reachable: [] };
  world.engine.noSpace = noSpace;
  expect(await linesOf(world, context)).toHaveLength(count);
  world.engine.noSpace = false;
});

it('still reports the alarm if the queues cannot be read', async () => {
  await using world = await World.open();
  const conclave = await world.client();
  vi.spyOn(conclave.store, 'txn').mockRejectedValue(new UnavailableError('too slow'));
  expect(await linesOf(world, contextOf(conclave, 1, nospace))).toEqual([
    expect.stringMatching(/^problem: .*NOSPACE/),
    expect.stringMatching(/^ok/),
    'note: the queues were not measured: too slow; ',
  ]);
});

it.each<[string, (index: number) => string, (index: number) => boolean]>([
  ['generated ids', (i) => ((i * 7_919) % 0x8000).toString(16).padStart(4, '0'), (i) => i % 47 === 0],
  ['the last of similar ids', (i) => `export-${i}`, (i) => i >= 9_800],
])('finds a few huge values among %s in a small part of the keys', async (_, idOf, isHuge) => {
  await using world = await World.open({ members: 1, trace: false });
  const conclave = await world.client();
  const puts = Array.from({ length: 10_000 }, (_, i) =>
    put(`conclave/queue/q/result/${idOf(i)}`, isHuge(i) ? 'x'.repeat(50_000) : '{}'),
  );
  while (puts.length > 0) await conclave.store.txn({ then: puts.splice(0, 25) });
  const reads = vi.spyOn(conclave.store, 'get');

  const [largest] = await world.run(
    estimateQueues(conclave.store, [{ namespace: 'conclave', name: 'q' }], 1_024 * mebibyte),
  );

  expect(largest).toMatchObject({ queue: 'q', kind: 'results', count: 10_000 });
  expect(Math.abs(largest!.bytes / 11.5e6 - 1)).toBeLessThan(0.25);
  const pages = reads.mock.settledResults.map(({ value }) => (value as { kvs: unknown[] }).kvs.length);
  expect(pages.reduce((sum, count) => sum + count)).toBeLessThan(1_000);
});
