/** Workloads in which the library acquires and releases on behalf of a callback, and the caller stops it at any moment. */
import { type Hold, isConclaveError, type Leadership } from '../../../src/index.js';
import { textOf } from '../history/facts.js';
import { judgeHolding } from '../history/invariants/holding.js';
import { judgeErrors } from '../history/invariants/reasons.js';
import { judgeRegister } from '../history/invariants/register.js';
import { judgeRemains } from '../history/invariants/remains.js';
import { lineOf } from '../history/judge-lock.js';
import { election, type LockKind, mutex } from '../history/lock-kinds.js';
import { notesOf, type Violation } from '../history/record.js';
import { caseOf } from './judge-lines.js';
import { count, told, whole } from './locking.js';
import type { Desk, Evidence, Workload } from './workload.js';

const name = 'callbacks';
const register = `app/${name}`;

/** `Election.lead` campaigns again after each loss, runs one callback at a time, and does not report a loss as an error. */
// guarantees.md: one-leader
export const leadCallbacks: Workload = {
  name: 'lead-callbacks',

  async turn(desk) {
    const { random, conclave, signal } = desk;
    const stop = new AbortController();
    let [terms, running] = [0, 0];
    const work = async (leadership: Leadership): Promise<void> => {
      terms++;
      if (++running > 1) fail(desk, 'two callbacks run concurrently');
      await hold(desk, leadership, () => govern(desk, leadership)).finally(() => running--);
    };
    const onError = (error: unknown): void => {
      desk.note('onError', name);
      if (!isConclaveError(error) || error.code === 'HOLD_LOST') fail(desk, `onError: ${String(error)}`);
    };
    const stopLater = async (): Promise<void> => {
      const waitsForTerm = random.next() < 0.7;
      while (waitsForTerm && terms === 0 && !signal.aborted) await desk.pause(100);
      await desk.pause(random.between(0, 800));
      stop.abort(new Error('stop leading'));
    };
    const priority = random.next() < 0.2 ? 1 : 0;
    const options = { signal: stop.signal, pauseMs: 200, priority, onError };
    await Promise.all([conclave.election(name).lead(work, options), stopLater()]);
  },

  sometimes: ['lost', 'told to stop', 'onError', 'transfer: ok', 'session.recovered'],

  judge: (evidence) => judge(evidence, election),
};

/**
 * Calls `Mutex.run` in a separate session. While it waits or holds, the session is closed or the caller
 * aborts.
 */
// guarantees.md: one-holder
export const runCallbacks: Workload = {
  name: 'run-callbacks',
  needsNoSession: true,

  async turn(desk) {
    const { random } = desk;
    const own = await desk.conclave.withSession();
    const caller = new AbortController();
    let isClosing = false;
    const work = (held: Hold): Promise<void> => {
      if (isClosing || caller.signal.aborted) fail(desk, `${held.key} was granted after the wait had ended`);
      return hold(desk, held, () => count(desk, name, held, register));
    };
    const run = (): Promise<void> =>
      desk
        .call('run', name, {}, () => own.mutex(name).run(work, { signal: caller.signal }))
        .catch((error: unknown) => {
          if (!isConclaveError(error) && error !== caller.signal.reason) fail(desk, `run: ${String(error)}`);
        });
    const runs = Promise.all(Array.from({ length: whole(desk, 1, 2) }, run));
    await desk.pause(random.next() < 0.2 ? 0 : random.between(0, 800));
    if (random.next() < 0.3) {
      caller.abort(new Error('stop waiting'));
      await runs;
    }
    isClosing = true;
    await own.close({ drainTimeoutMs: random.next() < 0.3 ? 0 : 10_000 });
    await runs;
  },

  sometimes: ['lost', 'told to stop', 'run: ok', 'run: CLOSED', 'run: Error', 'ticket.waiting'],

  judge: (evidence) => judge(evidence, mutex),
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

  async turn(desk) {
    const { random } = desk;
    const own = await desk.conclave.withSession();
    const drainTimeoutMs = random.next() < 0.2 ? random.between(0, 200) : Infinity;
    const mayInterrupt = drainTimeoutMs !== Infinity;
    let running = 0;
    const drained = async ({ key, signal }: Hold, work: Promise<void>): Promise<void> => {
      running++;
      await work.finally(() => {
        running--;
        if (own.stopping.aborted && !signal.aborted) desk.note('drained', name);
        if (signal.aborted && !mayInterrupt && !isConclaveError(signal.reason, 'HOLD_LOST'))
          fail(desk, `${key} was interrupted by ${String(signal.reason)}`);
      });
    };
    const work = (held: Hold): Promise<void> =>
      drained(
        held,
        hold(desk, held, () => count(desk, name, held, register)),
      );
    const poll = async ({ stopping }: Leadership): Promise<void> => {
      while (!stopping.aborted && !desk.signal.aborted) await desk.pause(100);
    };
    const resolves = (error: unknown): void => {
      if (!isConclaveError(error, 'SESSION_LOST'))
        fail(desk, `a long-running call rejected: ${String(error)}`);
    };
    const queue = own.queue('shutdown', { keepMs: 0 });
    const handle = (job: Hold): Promise<void> => drained(job, desk.pause(random.between(0, 400)));
    const run = (): Promise<void> => desk.call('run', name, {}, () => own.mutex(name).run(work));
    const calls = Promise.all([
      own
        .election('shutdown')
        .lead((held) => drained(held, poll(held)), { drain: true })
        .catch(resolves),
      queue.work(handle, { concurrency: 2, prefetch: whole(desk, 0, 1), onError: () => {} }).catch(resolves),
      queue.enqueueAll([{ value: 1 }, { value: 2 }]).catch(() => {}),
      ...Array.from({ length: whole(desk, 1, 2) }, () =>
        run().catch((error: unknown) => {
          if (!isConclaveError(error)) fail(desk, `run: ${String(error)}`);
        }),
      ),
    ]);
    await desk.pause(random.next() < 0.2 ? 0 : random.between(0, 800));
    await own.shutdown({ drainTimeoutMs });
    if (running > 0 && !mayInterrupt) fail(desk, 'a callback is still running after the shutdown');
    await calls;
  },

  /** Completes the remaining jobs, including those of crashed clients. */
  async finish({ conclave }) {
    const queue = conclave.queue('shutdown', { keepMs: 0 });
    const receive = () => queue.receive({ timeoutMs: 5_000 }).catch(() => undefined);
    for (let job = await receive(); job; job = await receive()) await job.ack();
  },

  sometimes: ['lost', 'drained', 'told to stop', 'run: ok', 'run: CLOSED'],

  judge: (evidence) => judge(evidence, mutex),
};

/** Records the start and the end of a callback. */
async function hold(desk: Desk, held: Hold, work: () => Promise<void>): Promise<void> {
  desk.claim(name, held);
  await desk.call('acquire', name, {}, () => Promise.resolve(held), told);
  try {
    await work();
  } finally {
    await desk.call('end', name, told(held), () => Promise.resolve());
  }
}

async function govern(desk: Desk, leadership: Leadership): Promise<void> {
  const { random, conclave } = desk;
  await count(desk, name, leadership, register);
  if (random.next() < 0.3) await leadership.proclaim(String(random.uint32()));
  if (random.next() < 0.3) {
    const candidates = await conclave.election(name).candidates();
    const next = candidates.findLast(({ key }) => key !== leadership.key);
    if (next)
      await desk.call('transfer', name, {}, () => leadership.transferTo(next.key, { timeoutMs: 500 }));
  }
  if (random.next() < 0.5) leadership.signal.throwIfAborted();
}

function fail(desk: Desk, what: string): void {
  desk.note('violation', name, { what });
}

function judge(evidence: Evidence, kind: LockKind): Violation[] {
  const read = caseOf(evidence);
  const line = { ...read, kind, line: lineOf(kind, read.namespace, name) };
  return [
    ...notesOf(read.entries)
      .filter(({ what }) => what === 'violation')
      .map(({ client, at, facts }) => ({
        rule: 'I10',
        what: `${client} at ${at}: ${textOf(facts, 'what')}`,
      })),
    ...judgeHolding(line),
    ...judgeRegister(line, register),
    ...judgeErrors(read.operations),
    ...judgeRemains(read),
  ];
}
