/** Workloads in which the library acquires and releases on behalf of a callback, and the caller stops it at any moment. */
import { type Hold, isConclaveError, type Leadership } from '../../../src/index.js';
import { textOf } from '../history/facts.js';
import { checkHolding } from '../history/invariants/holding.js';
import { checkUnexpectedErrors } from '../history/invariants/reasons.js';
import { checkRegister } from '../history/invariants/register.js';
import { checkLeftovers } from '../history/invariants/leftovers.js';
import { ticketPrefixOf } from '../history/check-lock.js';
import { election, type LockKind, mutex } from '../history/lock-kinds.js';
import { notesOf, type Violation } from '../history/record.js';
import { indexEvidence } from './check-wait-queues.js';
import { contextOf } from './client-context.js';
import { count, holdFacts, randomInt } from './locking.js';
import type { WorkloadContext, Evidence, Workload } from './workload.js';

const name = 'callbacks';
const register = `app/${name}`;

/** `Election.lead` campaigns again after each loss, runs one callback at a time, and does not report a loss as an error. */
// guarantees.md: one-leader
export const leadCallbacks: Workload = {
  name: 'lead-callbacks',

  async runRound(context) {
    const { random, conclave, signal } = context;
    const stop = new AbortController();
    let [terms, running] = [0, 0];
    const work = async (leadership: Leadership): Promise<void> => {
      terms++;
      if (++running > 1) fail(context, 'two callbacks run concurrently');
      await hold(context, leadership, () => actAsLeader(context, leadership)).finally(() => running--);
    };
    const onError = (error: unknown): void => {
      context.note('onError', name);
      if (!isConclaveError(error) || error.code === 'HOLD_LOST') fail(context, `onError: ${String(error)}`);
    };
    const stopLater = async (): Promise<void> => {
      const waitsForTerm = random.next() < 0.7;
      while (waitsForTerm && terms === 0 && !signal.aborted) await context.pause(100);
      await context.pause(random.between(0, 800));
      stop.abort(new Error('stop leading'));
    };
    const priority = random.next() < 0.2 ? 1 : 0;
    const options = { signal: stop.signal, pauseMs: 200, priority, onError };
    await Promise.all([conclave.election(name).lead(work, options), stopLater()]);
  },

  sometimes: ['lost', 'signaled to stop', 'onError', 'transfer: ok', 'session.recovered'],

  check: (evidence) => check(evidence, election),
};

/**
 * Calls `Mutex.run` in a separate session. While it waits or holds, the session is closed or the caller
 * aborts.
 */
// guarantees.md: one-holder
export const runCallbacks: Workload = {
  name: 'run-callbacks',
  needsNoSession: true,

  async runRound(context) {
    const { random } = context;
    const own = await context.conclave.withSession();
    const caller = new AbortController();
    let isClosing = false;
    const work = (held: Hold): Promise<void> => {
      if (isClosing || caller.signal.aborted)
        fail(context, `${held.key} was granted after the wait had ended`);
      return hold(context, held, () => count(context, name, held, register));
    };
    const run = (): Promise<void> =>
      context
        .call('run', name, {}, () => own.mutex(name).run(work, { signal: caller.signal }))
        .catch((error: unknown) => {
          if (!isConclaveError(error) && error !== caller.signal.reason)
            fail(context, `run: ${String(error)}`);
        });
    const runs = Promise.all(Array.from({ length: randomInt(context, 1, 2) }, run));
    await context.pause(random.next() < 0.2 ? 0 : random.between(0, 800));
    if (random.next() < 0.3) {
      caller.abort(new Error('stop waiting'));
      await runs;
    }
    isClosing = true;
    await own.close({ drainTimeoutMs: random.next() < 0.3 ? 0 : 10_000 });
    await runs;
  },

  sometimes: ['lost', 'signaled to stop', 'run: ok', 'run: CLOSED', 'run: Error', 'ticket.waiting'],

  check: (evidence) => check(evidence, mutex),
};

/**
 * Shuts down a separate session while it leads, works on jobs, and waits for or holds a mutex. Without a drain
 * timeout, only a loss may interrupt a callback, and the shutdown must outlast all of them.
 */
// shutdown.md: drain
export const shutdownCallbacks: Workload = {
  name: 'shutdown-callbacks',
  needsNoSession: true,
  weight: 2,

  async runRound(context) {
    const { random } = context;
    const own = await context.conclave.withSession();
    const drainTimeoutMs = random.next() < 0.2 ? random.between(0, 200) : Infinity;
    const mayInterrupt = drainTimeoutMs !== Infinity;
    let running = 0;
    const drained = async ({ key, signal }: Hold, work: Promise<void>): Promise<void> => {
      running++;
      await work.finally(() => {
        running--;
        if (own.stopping.aborted && !signal.aborted) context.note('drained', name);
        if (signal.aborted && !mayInterrupt && !isConclaveError(signal.reason, 'HOLD_LOST'))
          fail(context, `${key} was interrupted by ${String(signal.reason)}`);
      });
    };
    const work = (held: Hold): Promise<void> =>
      drained(
        held,
        hold(context, held, () => count(context, name, held, register)),
      );
    const poll = async ({ stopping }: Leadership): Promise<void> => {
      while (!stopping.aborted && !context.signal.aborted) await context.pause(100);
    };
    const resolves = (error: unknown): void => {
      if (!isConclaveError(error, 'SESSION_LOST'))
        fail(context, `a long-running call rejected: ${String(error)}`);
    };
    const queue = own.queue('shutdown', { keepMs: 0 });
    const handle = (job: Hold): Promise<void> => drained(job, context.pause(random.between(0, 400)));
    const run = (): Promise<void> => context.call('run', name, {}, () => own.mutex(name).run(work));
    const calls = Promise.all([
      own
        .election('shutdown')
        .lead((held) => drained(held, poll(held)), { drain: true })
        .catch(resolves),
      queue
        .work(handle, { concurrency: 2, prefetch: randomInt(context, 0, 1), onError: () => {} })
        .catch(resolves),
      queue.enqueueAll([{ value: 1 }, { value: 2 }]).catch(() => {}),
      ...Array.from({ length: randomInt(context, 1, 2) }, () =>
        run().catch((error: unknown) => {
          if (!isConclaveError(error)) fail(context, `run: ${String(error)}`);
        }),
      ),
    ]);
    await context.pause(random.next() < 0.2 ? 0 : random.between(0, 800));
    await own.shutdown({ drainTimeoutMs });
    if (running > 0 && !mayInterrupt) fail(context, 'a callback is still running after the shutdown');
    await calls;
  },

  /** Completes the remaining jobs, including those of crashed clients. */
  async finish({ conclave }) {
    const queue = conclave.queue('shutdown', { keepMs: 0 });
    const timeoutMs = Math.max(5_000, contextOf(conclave).options.ttlMs + 2_000); // outlasts their leases
    const receive = () => queue.receive({ timeoutMs }).catch(() => undefined);
    for (let job = await receive(); job; job = await receive()) await job.ack();
  },

  sometimes: ['lost', 'drained', 'signaled to stop', 'run: ok', 'run: CLOSED'],

  check: (evidence) => check(evidence, mutex),
};

/**
 * Shuts down a separate session while code without a callback waits for or holds a mutex. Only a loss may end such
 * a hold, or let the shutdown finish before its release.
 */
// shutdown.md: drain
export const shutdownHolds: Workload = {
  name: 'shutdown-holds',
  needsNoSession: true,

  async runRound(context) {
    const { random } = context;
    const own = await context.conclave.withSession();
    const inUse = new Set<Hold>();
    const isLost = ({ signal }: Hold): boolean => isConclaveError(signal.reason, 'HOLD_LOST');
    const section = async (): Promise<void> => {
      await using held = await own.mutex(name).acquire();
      if (!held.isHeld()) return;
      inUse.add(held);
      await hold(context, held, () => count(context, name, held, register)).finally(() => {
        inUse.delete(held);
        if (own.stopping.aborted && !held.signal.aborted) context.note('drained', name);
        if (held.signal.aborted && !isLost(held))
          fail(context, `${held.key} was interrupted by ${String(held.signal.reason)}`);
      });
    };
    const run = (): Promise<void> =>
      context.call('run', name, {}, section).catch((error: unknown) => {
        if (!isConclaveError(error)) fail(context, `acquire: ${String(error)}`);
      });
    const runs = Promise.all(Array.from({ length: randomInt(context, 1, 3) }, run));
    await context.pause(random.next() < 0.2 ? 0 : random.between(0, 800));
    await own.shutdown({ drainTimeoutMs: 600_000 });
    if (![...inUse].every(isLost)) fail(context, 'a hold is still in use after the shutdown');
    await runs;
  },

  sometimes: ['lost', 'drained', 'run: ok', 'run: CLOSED'],

  check: (evidence) => check(evidence, mutex),
};

/** Records the start and the end of a callback. */
async function hold(context: WorkloadContext, held: Hold, work: () => Promise<void>): Promise<void> {
  context.claim(name, held);
  await context.call('acquire', name, {}, () => Promise.resolve(held), holdFacts);
  try {
    await work();
  } finally {
    await context.call('end', name, holdFacts(held), () => Promise.resolve());
  }
}

async function actAsLeader(context: WorkloadContext, leadership: Leadership): Promise<void> {
  const { random, conclave } = context;
  await count(context, name, leadership, register);
  if (random.next() < 0.3) await leadership.proclaim(String(random.uint32()));
  if (random.next() < 0.3) {
    const candidates = await conclave.election(name).candidates();
    const next = candidates.findLast(({ key }) => key !== leadership.key);
    if (next)
      await context.call('transfer', name, {}, () => leadership.transferTo(next.key, { timeoutMs: 500 }));
  }
  if (random.next() < 0.5) leadership.signal.throwIfAborted();
}

function fail(context: WorkloadContext, what: string): void {
  context.note('violation', name, { what });
}

function check(evidence: Evidence, kind: LockKind): Violation[] {
  const indexed = indexEvidence(evidence);
  const lock = { ...indexed, kind, ticketPrefix: ticketPrefixOf(kind, indexed.namespace, name) };
  return [
    ...notesOf(indexed.entries)
      .filter(({ what }) => what === 'violation')
      .map(({ client, at, facts }) => ({
        rule: 'I10',
        what: `${client} at ${at}: ${textOf(facts, 'what')}`,
      })),
    ...checkHolding(lock),
    ...checkRegister(lock, register),
    ...checkUnexpectedErrors(indexed.operations),
    ...checkLeftovers(indexed),
  ];
}
