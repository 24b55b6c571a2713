import { isConclaveError } from '../../base/errors.js';
import { LinkedList } from '../../base/linked-list.js';
import { sleep } from '../../base/runtime.js';
import type { Wait } from '../../base/wait.js';
import { whenAborted } from '../../base/when-aborted.js';
import { Acquirer } from '../../hold/acquirer.js';
import { ticketSpec } from '../../line/ticket-spec.js';
import { Hold } from '../../hold/hold.js';
import { Line } from '../../line/line.js';
import { amongTheFirst } from '../../line/rules.js';
import { isTransient } from '../../hold/is-transient.js';
import { type JobsLeft, permitLost, permitSpare } from './consumer.js';
import { backoffMs, defaultBackoff } from '../../store/request/retry.js';
import type { QueueContext } from '../model/context.js';

/**
 * Limits how many jobs of a queue run at a time, in all processes together: a `receive` has to get a permit first.
 *
 * While there are no jobs, one call of each process waits with a permit, so that a burst is spread over all that are idle. Each time
 * that leaves jobs over, twice as many calls get theirs beforehand.
 */
export class Permits {
  readonly #maxRunning: number;
  readonly #context: QueueContext;
  readonly #acquirer: Acquirer;
  /** Calls without a job that have a permit, or wait for one in the store. */
  #ahead = 0;
  #maxAhead = 1;
  /** Lets in the calls that wait here. */
  readonly #waiting = new LinkedList<() => void>();

  /** @param maxRunning Infinity: no permits are needed */
  constructor(context: QueueContext, maxRunning: number) {
    const { connection, layout } = context;
    const title = `permit of ${layout.title}`;
    const prefix = layout.permits;
    const line = new Line({ prefix, ticketPrefix: `${prefix}t/`, title, reusesNames: true });
    this.#maxRunning = maxRunning;
    this.#context = context;
    this.#acquirer = new Acquirer(connection, { lines: [line], title, queuesLocally: 'until granted' });
  }

  /** @param take takes a job under the permit. It releases the permit when the job has ended, or if it got no job */
  async with<T>(wait: Wait, take: (permit?: Hold) => Promise<T>): Promise<T> {
    if (this.#maxRunning === Infinity) return take();
    while (true) {
      await this.#enter(wait);
      try {
        return await take(await this.#acquireWithRetries(wait));
      } catch (error) {
        // The permit is lost with its session: the next session can get another one.
        const isLost = error === permitLost && !this.#context.connection.isForOneSession;
        if (!isLost && error !== permitSpare) throw error;
      } finally {
        this.#ahead--;
        this.#letIn();
      }
    }
  }

  /** To be called when this process has looked for jobs, or taken some. */
  adaptTo(left: JobsLeft): void {
    this.#maxAhead = left === 'none' ? 1 : 2 * this.#maxAhead;
    this.#letIn();
  }

  async #enter({ ended: over, immediate }: Wait): Promise<void> {
    if (immediate || this.#ahead < this.#maxAhead) {
      this.#ahead++;
      return;
    }
    await new Promise<void>((resolve, reject) => {
      const link = this.#waiting.add(() => {
        this.#ahead++;
        resolve();
      });
      whenAborted(over, () => {
        this.#waiting.remove(link);
        reject(over.reason);
      });
    });
  }

  #letIn(): void {
    while (this.#ahead < this.#maxAhead && !this.#waiting.isEmpty) this.#waiting.shift()?.();
  }

  /**
   * Tries again after errors that may pass, until the wait ends. With `timeoutMs: 0` only a lost session is no reason to
   * give up.
   */
  async #acquireWithRetries(wait: Wait): Promise<Hold> {
    const { runtime } = this.#context.connection;
    for (let failures = 0; ; failures++) {
      try {
        return await (wait.immediate ? this.#tryAcquire(wait) : this.#acquire(wait));
      } catch (error) {
        wait.signal.throwIfAborted();
        if (!isTransient(this.#context.connection, error, 'COMPACTED')) throw error;
        wait.waitReason = `; ${String(error)}`;
        if (wait.immediate && !isConclaveError(error, 'SESSION_LOST')) throw wait.timeout();
        await sleep(runtime, backoffMs(runtime, failures, defaultBackoff), { signal: wait.signal });
      }
    }
  }

  async #acquire(wait: Wait): Promise<Hold> {
    if (wait.waitReason !== '') {
      await wait.race(this.#context.connection.session());
      wait.waitReason = ''; // the error has passed
    }
    const { signal } = wait;
    const spec = ticketSpec(amongTheFirst(this.#maxRunning));
    return this.#acquirer.acquire(spec, { signal }, (grant) => new Hold(grant));
  }

  async #tryAcquire(wait: Wait): Promise<Hold> {
    const spec = ticketSpec(amongTheFirst(this.#maxRunning));
    const { signal } = wait;
    const permit = await this.#acquirer.tryAcquire(spec, { signal }, (grant) => new Hold(grant));
    if (permit) return permit;
    wait.waitReason = `; ${this.#maxRunning} jobs are already running`;
    throw wait.timeout();
  }
}
