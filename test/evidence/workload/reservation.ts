import { type Reservation, WaitTimeoutError } from '../../../src/index.js';
import { checkReservations } from '../history/invariants/reservations.js';
import { randomInt } from './locking.js';
import { multiLock } from './multi-lock.js';
import type { Workload, WorkloadContext } from './workload.js';

/** One of the mutexes of `multi-lock`. */
const name = 'a';
export { name as reservedMutex };

/** Owners that all clients share reserve a mutex, and compete with the holders of the `multi-lock` workload. */
export const reservation: Workload = {
  name: 'reservation',
  clients: 3,
  weight: 2,
  latencyMs: 20,
  needsNoSession: true,

  async runRound(context) {
    const { random } = context;
    if (random.next() < 0.25) return multiLock.runRound(context);
    const tasks = Array.from({ length: random.next() < 0.3 ? 2 : 1 }, () => actAsOwner(context));
    for (const end of await Promise.allSettled(tasks)) if (end.status === 'rejected') throw end.reason;
  },

  sometimes: [
    'acquire: ok',
    'extended',
    'interrupted',
    'forceRelease: ok',
    'tryReserve: OUTCOME_UNKNOWN',
    'tryReserve: UNAVAILABLE',
    'unreserve: ok',
  ],

  check: (evidence) => [
    ...multiLock.check(evidence),
    ...checkReservations(evidence, `${evidence.namespace}/lock/${name}/`),
  ],
};

/** Many processes with one owner extend a reservation in bursts, and let it expire after each burst. */
export const sharedReservation: Workload = {
  name: 'shared-reservation',
  clients: 8,
  latencyMs: 20,
  needsNoSession: true,

  async runRound(context) {
    const { conclave, random, signal } = context;
    const mutex = conclave.mutex(name);
    let fencingToken: bigint | undefined;
    for (let calls = randomInt(context, 1, 3); calls > 0; calls--) {
      const ttlMs = random.next() < 0.9 ? 2_000 : 3_000;
      fencingToken = (await tryReserve(context, 'x', fencingToken, ttlMs))?.fencingToken;
      await context.pause(random.between(0, 100));
    }
    if (random.next() < 0.05) await unreserve(context, 'x');
    // The expiry starts the next burst in all clients.
    for (let polls = 0; polls < 40 && !signal.aborted; polls++) {
      const { holder } = await context.call('inspect', name, {}, () => mutex.inspect());
      if (!holder || (fencingToken !== undefined && holder.fencingToken !== fencingToken)) return;
      await context.pause(200);
    }
  },

  sometimes: ['tryReserve: ok', 'tryReserve: OUTCOME_UNKNOWN', 'unreserve: ok'],

  check: (evidence) => checkReservations(evidence, `${evidence.namespace}/lock/${name}/`),
};

/** Reserves and extends, and then unreserves, force-releases, or lets the reservation expire. */
export async function actAsOwner(context: WorkloadContext): Promise<void> {
  const { conclave, random } = context;
  const owner = random.next() < 0.7 ? 'x' : 'y';
  const pause = (): Promise<void> => context.pause(random.between(0, random.next() < 0.5 ? 20 : 300));
  const first = await tryReserve(context, owner);
  for (let extensions = first ? randomInt(context, 0, 2) : 0; extensions > 0; extensions--) {
    await pause();
    const next = await tryReserve(context, owner, random.next() < 0.5 ? first?.fencingToken : undefined);
    context.note(next?.fencingToken === first?.fencingToken ? 'extended' : 'interrupted', name);
  }
  await pause();
  const roll = random.next();
  if (roll < 0.7) {
    await unreserve(context, owner);
  } else if (roll < 0.8 && first) {
    const options = { ticket: first.key };
    await context.call('forceRelease', name, options, () => conclave.forceRelease('mutex', name, options));
  }
}

function unreserve(context: WorkloadContext, owner: string): Promise<boolean> {
  const call = (): Promise<boolean> =>
    context.conclave.mutex(name).unreserve(owner, { signal: sometimesAborting(context) });
  return context.call('unreserve', name, { owner }, call, (hasEnded) => ({ hasEnded }));
}

/** @param givenTtlMs @default a random duration */
function tryReserve(
  context: WorkloadContext,
  owner: string,
  fencingToken?: bigint,
  givenTtlMs?: number,
): Promise<Reservation | undefined> {
  const { conclave } = context;
  const signal = sometimesAborting(context);
  const ttlMs = givenTtlMs ?? randomInt(context, 1, 4_000);
  return context.call(
    'tryReserve',
    name,
    { owner, ttlMs, ...(fencingToken !== undefined && { token: Number(fencingToken) }) },
    () => conclave.mutex(name).tryReserve({ owner, ttlMs, fencingToken, signal }),
    (result) => (result ? { key: result.key, token: Number(result.fencingToken) } : {}),
  );
}

/** Sometimes returns a signal that aborts during a call. Its reason is recorded as having no effect. */
function sometimesAborting(context: WorkloadContext): AbortSignal | undefined {
  if (context.random.next() < 0.8) return undefined;
  const controller = new AbortController();
  const timeoutMs = randomInt(context, 0, 100);
  void context
    .pause(timeoutMs)
    .then(() => controller.abort(new WaitTimeoutError('the caller gave up', timeoutMs)));
  return controller.signal;
}
