import { untilAborted } from '../../src/base/cancellation.js';
import { type Conclave, type Hold, isConclaveError, put } from '../../src/index.js';

/** What a callback gets. A barrier entry has only `signal`. */
export type Signals = Pick<Hold, 'signal'> & Partial<Pick<Hold, 'stopping' | 'isHeld'>>;

export const behaviors = ['finishes', 'cleans up', 'hangs'] as const;
export type Behavior = (typeof behaviors)[number];

/** The time at which every test stops its callback. All other times count from it. */
export const stopAt = 4_000;
export const ttlMs = 15_000;
const finishMs = 2_000;
const cleanupMs = 1_000;

/** When a callback ends, if its `signal` aborts at `abortMs`. */
export function endOf(behavior: Behavior, abortMs: number): number {
  return { finishes: finishMs, 'cleans up': abortMs + cleanupMs, hangs: Infinity }[behavior];
}

/** What the cleanup of a callback can do. shutdown.md lists the calls that work while the client is closing. */
export function cleanupResults(state: 'open' | 'closing' | 'session lost'): Record<string, string> {
  const underHold = state === 'session lost' ? 'HOLD_LOST' : 'works';
  const others = state === 'closing' ? 'CLOSED' : 'works';
  return {
    unreserve: 'works',
    store: 'works',
    commit: underHold,
    release: underHold,
    tryReserve: others,
    enqueue: others,
  };
}

interface Time {
  readonly now: () => number;
  readonly sleep: (client: Conclave, ms: number) => Promise<void>;
}

/** A callback that records how it is stopped. Its second call, in any process, is the successor. */
export class Subject {
  readonly seen: Record<'stopping' | 'aborted' | 'successor', number> = {
    stopping: Infinity,
    aborted: Infinity,
    successor: Infinity,
  };
  readonly cleanup: Record<string, string> = {};
  /** Whether the callback was still running, and still believed in its hold, when the successor started. */
  hasOverlapped = false;
  readonly #behavior: Behavior;
  readonly #time: Time;
  #first: Signals | undefined;
  #isRunning = false;

  constructor(behavior: Behavior, time: Time) {
    this.#behavior = behavior;
    this.#time = time;
  }

  get now(): number {
    return this.#time.now() - stopAt;
  }

  async call(client: Conclave, signals: Signals): Promise<void> {
    if (this.#first) {
      if (this.seen.successor < Infinity) return;
      this.seen.successor = this.now;
      this.hasOverlapped = this.#isRunning && (this.#first.isHeld?.() ?? false);
      return;
    }
    this.#first = signals;
    this.#isRunning = true;
    const { signal, stopping } = signals;
    signal.addEventListener('abort', () => (this.seen.aborted = this.now));
    stopping?.addEventListener('abort', () => (this.seen.stopping = this.now));
    try {
      if (this.#behavior === 'finishes') await this.#time.sleep(client, finishMs - this.now);
      else if (this.#behavior === 'hangs') await new Promise(() => {});
      else await this.#cleanUpAfterAbort(client, signal);
    } finally {
      this.#isRunning = false;
    }
  }

  async #cleanUpAfterAbort(client: Conclave, signal: AbortSignal): Promise<never> {
    const coolDown = client.mutex('cool-down');
    const reserve = (): Promise<unknown> => coolDown.tryReserve({ owner: 'me', ttlMs: 600_000 });
    await reserve();
    const inner = await client.mutex('inner').acquire();
    await untilAborted(signal);
    await this.#time.sleep(client, cleanupMs);
    const steps = {
      unreserve: () => coolDown.unreserve('me'),
      store: () => client.store.put('rolled-back', '1'),
      commit: () => inner.commit([put('fenced', '1')]),
      release: () => inner.release().then(() => true),
      tryReserve: () => reserve().then(() => coolDown.unreserve('me')),
      enqueue: () => client.queue('undo').enqueue(1),
    };
    for (const [name, step] of Object.entries(steps))
      this.cleanup[name] = await step().then(
        (result) => (result ? 'works' : 'has no effect'),
        (error: unknown) => (isConclaveError(error) ? error.code : String(error)),
      );
    throw signal.reason;
  }

  /** Returns a function that gives the time at which `promise` settled, or Infinity. */
  timeOf(promise: Promise<unknown>): () => number {
    let at = Infinity;
    void Promise.allSettled([promise]).then(() => (at = this.now));
    return () => at;
  }
}
