import { expect, it } from 'vitest';
import { Conclave, type Queue } from '../../../src/index.js';
import { type RequestTo, World } from '../../../src/testing/index.js';
import { isRead } from '../requests.js';

const hourMs = 3_600_000;
const kinds = [{}, { delayMs: hourMs }, { group: 'g' }, { priority: 5 }];
const jobs = Array.from({ length: 40 }, (_, i) => ({ id: `job-${i}`, ...kinds[i % kinds.length] }));

/** Opens a client that, like a real process, combines the reads of one turn of the event loop. */
async function openClient(world: World): Promise<Conclave> {
  const client = await world.client();
  const { runtime } = Conclave.contextOf(client);
  Object.assign(runtime, { afterArrivals: (callback: () => void) => runtime.setTimer(0, callback) });
  await world.run(client.queue('q').enqueueAll(jobs.map((job) => ({ ...job, value: 'old' }))));
  return client;
}

const replaceAll = (queue: Queue): Promise<unknown> =>
  queue.enqueueAll(jobs.map((job) => ({ ...job, value: job.id, replace: true })));

async function expectReplaced(queue: Queue): Promise<void> {
  for (const { id } of jobs) expect(await queue.get(id)).toMatchObject({ value: id });
}

it('the replacements of one call share their reads', async () => {
  await using world = await World.open();
  const client = await openClient(world);
  await world.advance(100);
  const before = world.calls(client).length;

  await world.run(replaceAll(client.queue('q')));

  const calls = world.calls(client).slice(before);
  const reads = calls.filter(
    (call) => call.method === 'get' || (call.method === 'txn' && isRead(call.request)),
  );
  expect(reads.length).toBeLessThan(jobs.length / 2);
  await expectReplaced(client.queue('q'));
});

it('a compaction during a shared read fails no replacement, and a job that starts gets a next run', async () => {
  await using world = await World.open();
  const [client, other] = [await openClient(world), (await world.client()).queue('q')];
  const isAtRevision = ({ then }: RequestTo<'txn'>): boolean =>
    then.some((op) => op.kind === 'get' && op.revision > 0n);
  const fault = world.delayRequest(client, { method: 'txn', where: isAtRevision, ms: 100, isSilent: true });
  const replacing = replaceAll(client.queue('q'));
  await world.advance(50);

  const delivery = await world.run(other.receive());
  world.compact();
  await world.run(replacing);
  await world.run(delivery.retry({ delayMs: hourMs }));

  expect(fault.hasFired).toBe(true);
  await expectReplaced(other);
});
