import { type Conclave, prefix, toText } from '../../../src/index.js';
import type { Op, TxnOp } from '../../../src/store/model/operations.js';
import type { World } from '../../../src/testing/index.js';

/** The value of each schedule, by name. */
export type List = Readonly<Record<string, string>>;

export const schedules = 'conclave/queue/q/schedule/';
export const turns = 'conclave/queue/q/schedule-turn/';
export const roundTripMs = 10;
const steady = { requestMs: roundTripMs / 2, replyMs: roundTripMs / 2 };

export function declare(
  client: Conclave,
  list: List,
  { set = 'app', everyMs = 3_600_000, signal }: { set?: string; everyMs?: number; signal?: AbortSignal } = {},
): Promise<unknown> {
  const entries = Object.entries(list).map(([name, value]) => ({ name, when: { everyMs }, value }));
  return client.queue('q').scheduleAll(set, entries, { signal });
}

export function listOf(count: number, start: string, value: string = start): List {
  return Object.fromEntries(Array.from({ length: count }, (_, i) => [`${start}-${1_000 + i}`, value]));
}

export async function stored(world: World, revision = 0n): Promise<List> {
  const { kvs } = await world.store.get(prefix(schedules), { revision });
  return Object.fromEntries(
    kvs.map(({ key, value }) => [
      toText(key).slice(schedules.length),
      (JSON.parse(toText(value)) as { job: { value: string } }).job.value,
    ]),
  );
}

/** Stores a list, and leaves no client behind. @returns the revision */
export async function deployed(world: World, list: List): Promise<bigint> {
  const client = await world.client();
  await declare(client, list);
  await world.run(client.close());
  return world.revision;
}

export async function replica(
  world: World,
  latency: Parameters<World['latency']>[1] = steady,
): Promise<Conclave> {
  const client = await world.client({ sessionTtlMs: 60_000 });
  world.latency(client, latency);
  return client;
}

/** Matches a transaction that may put or delete a key with this prefix. */
export const does =
  (kind: 'put' | 'remove', start: string) =>
  (op: Op): boolean => {
    if (op.kind === 'txn') return op.then.some(does(kind, start));
    return op.kind === kind && toText(op.kind === 'put' ? op.key : op.range.key).startsWith(start);
  };

/** Unlike a renewal, a creation has a receipt. */
export const createsTurn = (op: Op): boolean => does('put', turns)(op) && does('put', 'conclave/did/')(op);

export function sentBy(world: World, clients: readonly Conclave[]): TxnOp[] {
  return clients.flatMap((client) =>
    world.calls(client).flatMap((call) => (call.method === 'txn' ? [call.request] : [])),
  );
}

/** Counts the puts or deletions of schedules in these transactions. */
export function countIn(ops: readonly Op[], kind: 'put' | 'remove'): number {
  return ops.reduce(
    (sum, op) => sum + (op.kind === 'txn' ? countIn(op.then, kind) : Number(does(kind, schedules)(op))),
    0,
  );
}
