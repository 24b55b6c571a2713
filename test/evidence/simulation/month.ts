import { type Conclave, prefix, type Queue } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { type Check, check } from './check.js';

const [minute, hour] = [60_000, 3_600_000];
/** The maximum offset of a process's clock, in either direction. */
const skewMs = 3 * minute;
const schedules = [
  { name: 'hourly', when: { cron: '7 * * * *' }, everyMs: hour },
  { name: 'nightly', when: { cron: '30 2 * * *', timeZone: 'Europe/Berlin' }, everyMs: 24 * hour },
] as const;

interface Order {
  readonly isFlaky: boolean;
}

/** One process of the simulated service. */
interface Service {
  readonly client: Conclave;
  readonly queue: Queue;
  readonly stop: AbortController;
}

/**
 * Simulates a service that runs its jobs on a queue. Each day, its single process is replaced by a new one
 * with a different clock. History is compacted every five minutes, and etcd is unavailable twice.
 */
export async function runMonth(days: number): Promise<readonly Check[]> {
  const world = await World.open({ seed: days, trace: false });
  /**
   * The times at which each job was enqueued, by the producer's clock. Several times mean that it was
   * enqueued again.
   */
  const enqueueTimes = new Map<string, Set<number>>();
  const done = new Set<string>();
  const orders = new Set<string>();

  const start = async (day: number): Promise<Service> => {
    const client = await world.client({ name: `day-${day}`, sessionTtlMs: minute });
    world.jumpWall(client, ((day * 7) % 5) * (skewMs / 2) - skewMs);
    // Keep no results, so that only the schedule itself records which occurrences have fired.
    const queue = client.queue('jobs', { keepMs: 0 });
    const stop = new AbortController();
    const all = schedules.map(({ name, when }) => ({ name, when, value: {}, catchUp: 'all' as const }));
    await queue.scheduleAll('service', all); // takes no virtual time without faults
    const handle = ({
      id,
      value,
      attempt,
      enqueuedAt,
    }: Parameters<Parameters<Queue['work']>[0]>[0]): void => {
      enqueueTimes.set(id, (enqueueTimes.get(id) ?? new Set()).add(enqueuedAt.getTime()));
      if ((value as Partial<Order>).isFlaky === true && attempt === 1) throw new Error('not yet');
      done.add(id);
    };
    void queue.work(handle, { concurrency: 2, signal: stop.signal }).catch(() => {});
    return { client, queue, stop };
  };

  let service = await start(0);
  let compacted = 0n;
  /** The number of keys in etcd and the number of requests, for each day. */
  const kept: number[] = [];
  const requestCounts: number[] = [];
  for (let day = 1; day <= days; day++) {
    const hasOutageToday = day === Math.ceil(days / 3) || day === Math.ceil((2 * days) / 3);
    for (let at = 0; at < 24 * hour; at += 5 * minute) {
      if (hasOutageToday && at === 6 * hour) world.partition(service.client);
      if (hasOutageToday && at === 7 * hour) world.heal(service.client);
      if (at % hour === 0 && !(hasOutageToday && at === 6 * hour)) {
        const id = `order-${orders.size}`;
        const options = { id, group: `tenant ${orders.size % 50}`, delayMs: (orders.size % 3) * minute };
        await world.run(service.queue.enqueue({ isFlaky: orders.size % 4 === 0 } satisfies Order, options));
        orders.add(id);
      }
      await world.advance(5 * minute);
      if (world.revision > compacted) await world.store.compact((compacted = world.revision));
    }
    requestCounts.push(world.calls(service.client).length);
    const next = await start(day);
    if (day % 2 === 0) world.crash(service.client);
    else {
      service.stop.abort();
      await world.run(service.client.close());
    }
    service = next;
    await world.advance(5 * minute);
    const { count } = await world.store.get(prefix('conclave/queue/'), { countOnly: true });
    kept.push(count);
  }

  const title = `a queue that runs for ${days} days`;
  const twice = [...enqueueTimes].filter(([, times]) => times.size > 1).map(([id]) => id);
  const lost = [...orders, ...enqueueTimes.keys()].filter((id) => !done.has(id));
  const gaps = schedules.flatMap(({ name, everyMs }) => {
    const occurrences = [...done]
      .filter((id) => id.startsWith(`${name}@`))
      .map((id) => Date.parse(id.slice(name.length + 1)));
    occurrences.sort((a, b) => a - b);
    const isComplete = occurrences.length >= Math.floor((days * 24 * hour) / everyMs);
    const missing = occurrences.filter((at, i) => i > 0 && at - (occurrences[i - 1] ?? 0) !== everyMs);
    return isComplete && missing.length === 0
      ? []
      : [`${name}: ${occurrences.length} occurrences, gaps before ${missing.join()}`];
  });
  const checks = [
    check(
      `${title}: each occurrence fires once`,
      gaps.length + twice.length === 0,
      [...gaps, ...twice].join('; ') || `${done.size - orders.size} occurrences`,
    ),
    check(`${title}: no job is lost`, lost.length === 0, lost.join() || `${orders.size} jobs`),
    check(
      `${title}: no keys accumulate in etcd`,
      kept.at(-1) === kept[0],
      `${kept[0]} keys after the first day, ${kept.at(-1)} after the last`,
    ),
    check(
      `${title}: the number of requests per day grows by less than 20%`,
      (requestCounts.at(-1) ?? Infinity) < 1.2 * (requestCounts[0] ?? 0),
      `${requestCounts[0]} requests on the first day, ${requestCounts.at(-1)} on the last`,
    ),
  ];
  service.stop.abort();
  for (const { name } of schedules) await world.run(service.queue.unschedule(name));
  await world[Symbol.asyncDispose]();
  return checks;
}
