import { whenAborted } from '../../../../src/base/cancellation.js';
import { type Hold, isConclaveError, type LockOptions, put } from '../../../../src/index.js';
import { checkCallers } from '../../history/invariants/callers.js';
import { checkMaxHold } from '../../history/invariants/max-hold.js';
import { contextOf } from '../client-context.js';
import { holdFacts, randomInt } from '../locking.js';
import { randomTimeoutMs } from '../random-timeout.js';
import type { Workload } from '../workload.js';
import { Application, applicationSettings } from './application.js';
import { changeMode, type Kind, readerShare, type Target, targetOf } from './locks.js';
import { section, type Use } from './section.js';

const lockDelayMs = 300;
const methods = ['acquire', 'tryAcquire', 'run', 'tryRun'] as const;

interface Variant {
  readonly sometimes?: readonly string[];
  readonly lockOf?: typeof delayedOrPlain;
}

/** Applications whose holders have a `maxHoldMs`, and finish in time, stop within the safety margin, or hang. */
export const maxHoldWorkloads: readonly Workload[] = [
  workloadOf('mutex', 'mutex', { sometimes: ['reentered', 'delay.waiting', 'ticket.requeued'] }),
  workloadOf('multi-lock', 'multiLock', { sometimes: ['reentered', 'delay.waiting'] }),
  workloadOf('rw-lock', 'rwLock', { sometimes: ['reentered', 'tryUpgrade: ok', 'downgrade: ok'] }),
  workloadOf('semaphore', 'semaphore'),
];

/** Returns the workload of one mutex without a lock delay, which reservations do not support. */
export function maxHoldOn(mutex: string): Workload {
  return workloadOf('mutex', 'mutex', { lockOf: () => ({ name: mutex }) });
}

function delayedOrPlain(seed: number): LockOptions & { readonly name: string } {
  return seed % 2 === 0 ? { name: 'delayed', lockDelayMs } : { name: 'plain' };
}

function workloadOf(
  name: string,
  kind: Kind,
  { sometimes = [], lockOf = delayedOrPlain }: Variant = {},
): Workload {
  return {
    ...applicationSettings,
    name: `max-hold-${name}`,
    hasOutages: false,
    weight: 2,

    runRound(context) {
      const { random, seed = 0 } = context;
      const app = random.next() < 0.8 ? Application.longLived(context) : Application.shortLived(context);
      const options = { reentrant: true, ...lockOf(seed) };
      const task = (): Promise<void> =>
        new Holder(app, targetOf(app, kind, options))
          .use({ mayReenter: kind !== 'semaphore' })
          .catch(ignoreLimitOrTimeout);
      return app.run(app.withProbability(0.4) ? [task, task] : [task]);
    },

    sometimes: [...sometimes, 'limit reached', 'hangs', 'computes', 'tryRun: ok', 'tryRun: HOLD_LOST'],
    check: (evidence) => [
      ...checkCallers(evidence),
      ...checkMaxHold(evidence, { prefix: `${evidence.namespace}/lock/delayed`, delayMs: lockDelayMs }),
    ],
  };
}

/** One call of a lock, and the work under its hold. All times are on the client's clock. */
class Holder {
  readonly #app: Application;
  readonly #target: Target;
  readonly #maxHoldMs: number;
  /** The holders whose callbacks enclose this one, and that this one's callback encloses. */
  readonly #outer: Holder | undefined;
  #inner: Holder | undefined;
  #hold: Hold | undefined;
  /** The bounds of the limit. They differ if the process is delayed between the grant and the work. */
  #earliestLimit: number;
  #latestLimit = Infinity;
  /** How far past the limit the work ended. */
  #overdueAtEndMs = -Infinity;

  constructor(app: Application, target: Target, outer?: Holder) {
    this.#app = app;
    this.#target = target;
    this.#outer = outer;
    this.#maxHoldMs = app.withProbability(0.2) ? Infinity : randomInt(app.context, 1, 500);
    this.#earliestLimit = this.#now() + this.#maxHoldMs;
  }

  async use({ mayReenter }: { readonly mayReenter: boolean }): Promise<void> {
    const app = this.#app;
    const { lock } = this.#target;
    const method = methods[randomInt(app.context, 0, methods.length - 1)] ?? 'run';
    const options = {
      signal: app.context.signal,
      maxHoldMs: this.#maxHoldMs,
      ...(!method.startsWith('try') && { timeoutMs: randomTimeoutMs(app.context.random) }),
    };
    await app.call(method, {}, async () => {
      if (method === 'run' || method === 'tryRun') {
        await lock[method](
          (hold) => app.track(this.#work(hold, { isInCallback: true, mayReenter })),
          options,
        );
      } else {
        const hold = await lock[method](options);
        if (!hold) return;
        let hasHung = false;
        try {
          hasHung = await this.#work(hold, { isInCallback: this.#outer !== undefined, mayReenter: false });
        } finally {
          if (!hasHung) await this.#hold?.release();
        }
        if (hasHung) return;
      }
      this.#noteIfOverdue(`the release after ${method} succeeds`, this.#overdueAtEndMs);
    });
  }

  /** @returns true if the holder hung */
  async #work(
    hold: Hold,
    { isInCallback, mayReenter }: { isInCallback: boolean; mayReenter: boolean },
  ): Promise<boolean> {
    const app = this.#app;
    const { share } = this.#target;
    this.#hold = hold;
    this.#latestLimit = this.#now() + this.#maxHoldMs;
    const isReentrant = this.#sharingTicket().length > 1;
    if (isReentrant) app.note('reentered', {});
    else this.#earliestLimit += hold['grant'].waitedMs;
    whenAborted(hold.signal, () => this.#noteLimit());

    await this.#section(hold, { share: isReentrant ? 0 : share, isInCallback }, async () => {
      if (mayReenter && app.withProbability(0.4)) await this.#reenter();
      await this.#step(hold);
    });
    const next = this.#outer || hold.signal.aborted ? undefined : await changeMode(app, hold);
    if (next) {
      this.#hold = next;
      await this.#section(next, { share: share === 1 ? readerShare : 1, isInCallback }, () =>
        this.#step(next),
      );
    }

    const hangs = isLimit(hold.signal.reason) && app.withProbability(0.4);
    if (hangs) {
      app.note('hangs', {});
      await app.context.pause(2 * hold.session.marginMs);
    }
    // `close` may have released the hold in time.
    if (isInCallback || !app.conclave.stopping.aborted) this.#overdueAtEndMs = this.#overdueMs();
    this.#latestLimit = Infinity;
    return hangs;
  }

  /** Runs a critical section that ends with `work`, or, if the signal aborts, at some time within the margin. */
  async #section(hold: Hold, use: Use, work: () => Promise<void>): Promise<void> {
    if (!hold.isHeld() || hold.signal.aborted) return;
    const app = this.#app;
    const stopMs = Math.min(0.99, app.context.random.between(0, 1.3)) * hold.session.marginMs;
    const stopped = new Promise((resolve) => {
      whenAborted(hold.signal, () => resolve(app.context.pause(stopMs)));
    });
    let working: Promise<void> | undefined;
    await section(app, hold, use, () => {
      working = work();
      return Promise.race([stopped, working.then(() => hold.signal.aborted && stopped)]);
    });
    await working;
  }

  async #reenter(): Promise<void> {
    this.#inner = new Holder(this.#app, this.#target, this);
    try {
      await this.#inner.use({ mayReenter: false }).catch(ignoreLimitOrTimeout);
    } finally {
      this.#inner = undefined;
    }
  }

  /** Waits or computes, possibly past the limit, and then relies on the hold in one of several ways. */
  async #step(hold: Hold): Promise<void> {
    const app = this.#app;
    const { context } = app;
    const durationMs = context.random.between(0, 300);
    const overdueAfterMs = this.#overdueMs() + durationMs;
    if (app.withProbability(0.1)) {
      app.note('computes', {});
      context.compute?.(4 * durationMs);
    } else {
      await context.pause(durationMs);
      if (!hold.signal.aborted && !context.signal.aborted)
        this.#noteIfOverdue('the signal has not aborted', overdueAfterMs);
    }
    const overdueMs = this.#overdueMs();
    if (app.withProbability(0.4) && hold.isHeld()) this.#noteIfOverdue('isHeld returns true', overdueMs);
    if (app.withProbability(0.6)) return;
    await hold
      .commit([put('app/data', '')])
      .then(() => this.#noteIfOverdue('commit succeeds', overdueMs), ignoreLimitOrTimeout);
  }

  #noteIfOverdue(belief: string, overdueMs: number): void {
    if (this.#hold && overdueMs > 0)
      this.#app.note('overdue', { ...holdFacts(this.#hold), belief, overdueMs });
  }

  #noteLimit(): void {
    const hold = this.#hold;
    if (!hold || !isLimit(hold.signal.reason)) return;
    this.#app.note('limit reached', {
      ...holdFacts(hold),
      earlyMs: Math.min(...this.#sharingTicket().map((each) => each.#earliestLimit)) - this.#now(),
    });
  }

  #overdueMs(): number {
    return this.#now() - Math.min(...this.#sharingTicket().map((each) => each.#latestLimit));
  }

  /** Returns the holders whose limits apply to this ticket. An inner call may have a hold before its work starts. */
  #sharingTicket(): Holder[] {
    return [this, this.#outer, this.#inner]
      .filter((each) => each !== undefined)
      .filter((each) => !each.#hold || each.#hold.fencingToken === this.#hold?.fencingToken);
  }

  #now(): number {
    return contextOf(this.#app.conclave).runtime.now();
  }
}

function isLimit(error: unknown): boolean {
  return isConclaveError(error, 'HOLD_LOST') && error.message.includes('maxHoldMs');
}

function ignoreLimitOrTimeout(error: unknown): void {
  if (!isLimit(error) && !isConclaveError(error, 'WAIT_TIMEOUT')) throw error;
}
