import { once } from 'node:events';
import { describe, expect, it } from 'vitest';
import type { Delivery, Queue } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { RecordingLogger } from '../../client/logging/recording-logger.js';

const minute = 60_000;
const skip = { overlap: 'skip' } as const;

async function open(world: World, logger: RecordingLogger) {
  const client = await world.client({ logger });
  return { client, queue: client.queue('q') };
}

function work(queue: Queue, handler: (job: Delivery) => unknown): void {
  queue.work(handler, { drainTimeoutMs: 0 }).catch(() => {});
}

const hang = ({ signal }: Delivery): Promise<unknown> => once(signal, 'abort');

describe('the log of a schedule that skips occurrences', () => {
  it('has one line at the fifth occurrence, and one when the next run has hung for twice as long', async () => {
    await using world = await World.open({ trace: false });
    const log = new RecordingLogger();
    const { queue } = await open(world, log);
    await queue.schedule('report', { everyMs: minute }, null, skip);
    const ids: string[] = [];
    work(queue, (job) => {
      ids.push(job.id);
      return hang(job);
    });

    await world.advance(6 * minute - 1);
    expect(log.lines).toEqual([]);
    await world.advance(1);
    const event = 'conclave:schedule-blocked';
    const line = { level: 'warn', event, namespace: 'conclave', queue: 'q', schedule: 'report' };
    expect(log.lines).toMatchObject([{ ...line, id: ids[0] }]);
    await world.advance(10 * minute);
    await queue.cancel(ids[0]!);
    await world.advance(31 * minute - 1);
    expect(log.of('schedule-blocked')).toHaveLength(1);
    await world.advance(1);

    expect(ids).toHaveLength(2);
    expect(log.of('schedule-blocked')).toMatchObject(ids.map((id) => ({ ...line, id })));
  });

  it('has one line for consecutive long runs, and another for a long run after a short one', async () => {
    await using world = await World.open({ trace: false });
    const log = new RecordingLogger();
    const { client, queue } = await open(world, log);
    await queue.schedule('report', { everyMs: 10_000 }, null, skip);
    const runsMs = [95_000, 75_000, 115_000, 95_000, 1_000, 95_000];
    const ids: string[] = [];
    work(queue, ({ id }) => world.sleep(client, runsMs[ids.push(id) - 1] ?? 0));

    await world.advance(10 * minute);

    expect(log.of('schedule-blocked')).toMatchObject([{ id: ids[0] }, { id: ids[5] }]);
  });

  it.each<[string, (queue: Queue) => unknown]>([
    ['ready', () => {}],
    ['in a paused queue', (queue) => queue.pause().then(() => work(queue, () => {}))],
    ['in a paused group', (queue) => queue.pause({ group: 'g' }).then(() => work(queue, () => {}))],
    ['waiting for a retry', (queue) => work(queue, () => Promise.reject(new Error('down')))],
  ])('has one line for a job that is %s', async (_, prepare) => {
    await using world = await World.open({ trace: false });
    const log = new RecordingLogger();
    const { queue } = await open(world, log);
    await queue.schedule('report', '* * * * *', null, {
      ...skip,
      group: 'g',
      backoff: { minMs: 60 * minute },
    });
    await prepare(queue);

    await world.advance(12 * minute);

    expect(log.of('schedule-blocked')).toHaveLength(1);
  });

  it('has one line although other processes take over, before and after it', async () => {
    await using world = await World.open({ trace: false });
    const log = new RecordingLogger();

    for (let deploys = 0; deploys < 4; deploys++) {
      const { client, queue } = await open(world, log);
      await queue.schedule('report', { everyMs: minute }, null, skip);
      await world.advance(3.5 * minute);
      await world.run(client.close());
    }

    expect(log.of('schedule-blocked')).toHaveLength(1);
  });

  it('has its line even if the response to that write is lost', async () => {
    await using world = await World.open({ trace: false });
    const log = new RecordingLogger();
    const { client, queue } = await open(world, log);
    await queue.schedule('report', { everyMs: minute }, null, skip);
    await world.advance(6 * minute - 1);
    const fault = world.dropReply(client, {
      method: 'txn',
      where: ({ then }) => then.some(({ kind }) => kind === 'put'),
    });

    await world.advance(3 * minute);

    expect(fault.hasFired).toBe(true);
    expect(log.of('schedule-blocked')).toHaveLength(1);
  });

  it.each([
    { everyMs: minute, runMs: 4.5 * minute },
    { everyMs: 1_000, runMs: 59_500 },
  ])('is empty with %j', async ({ everyMs, runMs }) => {
    await using world = await World.open({ trace: false });
    const log = new RecordingLogger();
    const { client, queue } = await open(world, log);
    await queue.schedule('report', { everyMs }, null, skip);
    work(queue, () => world.sleep(client, runMs));

    await world.advance(2 * runMs + 1.75 * everyMs);

    expect(log.lines).toEqual([]);
  });
});
