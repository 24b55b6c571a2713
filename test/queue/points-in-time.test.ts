import { describe, expect, it } from 'vitest';
import type { EnqueueOptions, JobInfo, PointInTime, Queue } from '../../src/index.js';
import { World } from '../../src/testing/index.js';
import { errorMatching } from '../support/error-matching.js';

const zoned = Temporal.ZonedDateTime.from('2024-03-01T09:00:00.123456789[Europe/Berlin]');
const job = { id: 'a', value: 1 };
const stored = async (queue: Queue) => (await queue.get('a')) as JobInfo;

const writers: Record<string, (queue: Queue, options: EnqueueOptions) => Promise<unknown>> = {
  enqueue: (queue, options) => queue.enqueue(1, { ...options, id: 'a' }),
  enqueueAll: (queue, options) => queue.enqueueAll([{ ...options, ...job }]),
  enqueueFlow: (queue, { runAt, expiresAt }) => queue.enqueueFlow([{ runAt, expiresAt, ...job }]),
  replace: (queue, options) =>
    queue.enqueueAll([job]).then(() => queue.enqueue(1, { ...options, id: 'a', replace: true })),
  nextJob: async (queue, { runAt, expiresAt }) => {
    await queue.enqueue(0);
    await (await queue.receive()).ack(null, { next: queue.nextJob(1, { runAt, expiresAt, id: 'a' }) });
  },
};

/** Passes a time to Conclave, and reads it back. */
type RoundTrip = (queue: Queue, time: PointInTime) => Promise<Date | undefined>;

describe.each<[string, string, RoundTrip]>([
  ...Object.entries(writers).flatMap(([name, write]) =>
    (['runAt', 'expiresAt'] as const).map((option): [string, string, RoundTrip] => [
      option,
      name,
      (queue, time) => write(queue, { [option]: time }).then(async () => (await stored(queue))[option]),
    ]),
  ),
  [
    'runAt',
    'change',
    async (queue, runAt) => {
      await queue.enqueueAll([job]);
      await queue.change('a', { runAt });
      return (await stored(queue)).runAt;
    },
  ],
  [
    'until',
    'pause',
    (queue, until) => queue.pause({ until }).then(async () => (await queue.limits()).paused?.until),
  ],
])('%s of %s', (option, _, roundTrip) => {
  it.each([
    ['an Instant', zoned.toInstant()],
    ['a ZonedDateTime', zoned],
  ])('accepts %s', async (_, time) => {
    await using world = await World.open();
    const queue = (await world.client()).queue('q');

    expect(await world.run(roundTrip(queue, time))).toEqual(new Date('2024-03-01T08:00:00.123Z'));
  });

  it('rejects other Temporal values, and asks for a time zone if that is all they lack', async () => {
    await using world = await World.open();
    const client = await world.client();

    for (const [time, advice] of [
      [zoned.toPlainDateTime(), 'Add a time zone'],
      [zoned.toPlainDate(), 'Add a time zone'],
      [zoned.toPlainTime(), 'must be a Date'],
      [Temporal.Duration.from('PT1H'), 'must be a Date'],
    ] as const) {
      // @ts-expect-error -- none of them is a point in time
      const passing = world.run(roundTrip(client.queue(String(time)), time));
      await expect(passing).rejects.toThrow(errorMatching(TypeError, new RegExp(`${option} .*${advice}`)));
    }
  });
});
