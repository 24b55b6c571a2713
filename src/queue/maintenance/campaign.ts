import { isConclaveError } from '../../base/errors.js';
import { sleep } from '../../base/runtime.js';
import { Wait } from '../../base/wait.js';
import { untilAborted } from '../../base/when-aborted.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { Acquirer } from '../../core/hold/acquirer.js';
import { Hold } from '../../core/hold/hold.js';
import { isAdmittedImmediately, untilAdmitted } from '../../core/wait-queue/admission.js';
import type { TicketSpec } from '../../core/wait-queue/ticket-spec.js';
import type { Ticket } from '../../core/wait-queue/ticket.js';
import { WaitQueue } from '../../core/wait-queue/wait-queue.js';
import { restartBackoff, restartDelayMs } from '../../store/request/retry.js';
import type { MaintenanceTask, TaskLoop } from './reconcile.js';

/** Work that one process does for all. It must be safe for two processes to do it concurrently. */
export interface Role {
  /** The prefix of the candidates' wait queue. */
  readonly prefix: string;
  readonly title: string;
  readonly spec: TicketSpec;
  /** Does the work until the signal aborts. Never rejects. */
  readonly work: (signal: AbortSignal) => Promise<unknown>;
  /** The loops that `work` is running. */
  readonly loops: ReadonlyMap<MaintenanceTask, TaskLoop>;
}

/**
 * Keeps a ticket in the wait queue of a role, and does the work once that ticket is first.
 *
 * The work outlasts a lost ticket, until the next ticket shows that another process has taken over. If it started
 * over after every stall, workers that run one long computation after another would never finish a pass.
 */
export class Campaign {
  readonly #client: ClientContext;
  readonly #role: Role;
  readonly #stop: AbortSignal;
  /** The lifetime of the current ticket. */
  #attempt: Wait | undefined;
  /** The latest run of the role's work. */
  #term: { readonly lifetime: Wait; readonly done: Promise<unknown> } | undefined;
  #hadTicket = false;

  constructor(client: ClientContext, role: Role, stop: AbortSignal) {
    this.#client = client;
    this.#role = role;
    this.#stop = stop;
  }

  /** Campaigns until `stop` aborts or the client closes. Never rejects. */
  async run(): Promise<void> {
    const { closing, runtime, isForOneSession } = this.#client;
    const monitor = this.#client.failures.monitor(this.#role.title);
    for (let failures = 0; !closing.aborted && !this.#stop.aborted; failures++) {
      const startedAt = runtime.now();
      const error = await this.#useOneTicket();
      if (isConclaveError(error, 'SESSION_LOST') && isForOneSession) break;
      // With a partial permission, a process gets a ticket each time, and is rejected afterward.
      const isRejected = isConclaveError(error, 'AUTH');
      if (isRejected ? runtime.now() - startedAt > restartBackoff.maxMs : this.#hadTicket) failures = 0;
      const signal = AbortSignal.any([closing, this.#stop]);
      if (signal.aborted) break;
      const delayMs = restartDelayMs(runtime, failures, error);
      if (isRejected && this.#term) monitor.retrying(error, delayMs);
      await sleep(runtime, delayMs, { signal, background: true }).catch(() => {});
    }
    monitor.recovered();
  }

  /** Stops the work and leaves the wait queue. The campaign resumes after a backoff. */
  resign(reason: unknown): void {
    this.#term?.lifetime.ended.abort(reason);
    this.#attempt?.ended.abort(reason);
  }

  /** @returns the reason why the ticket could not be created or kept */
  async #useOneTicket(): Promise<unknown> {
    const client = this.#client;
    const { prefix, title, spec } = this.#role;
    const attempt = (this.#attempt = this.#startLifetime());
    const acquirer = new Acquirer(client, {
      waitQueues: [new WaitQueue({ prefix, title })],
      title,
      views: client.idleViews,
      usesRoleLease: true,
      admission: (ticket, wait) => this.#untilFirst(ticket, wait, attempt),
    });
    this.#hadTicket = false;
    try {
      const hold = await acquirer.acquire(spec, { signal: attempt.signal }, (grant) => new Hold(grant));
      const released = client.track(hold.runAndRelease(() => this.#serve(hold, attempt)));
      await attempt.race(released).catch(() => {});
      // A release that waits for new credentials would keep the failure out of `health`.
      if (!isConclaveError(attempt.ended.reason, 'AUTH')) await released;
      return attempt.ended.reason;
    } catch (error) {
      return error;
    } finally {
      attempt.end();
    }
  }

  async #untilFirst(ticket: Ticket, wait: Wait, attempt: Wait): Promise<'admitted'> {
    const { roleLease } = ticket.request;
    this.#hadTicket = true;
    if (roleLease) attempt.abortOn(roleLease.ended);
    const term = this.#term;
    if (term?.lifetime.ended.aborted === false && !isAdmittedImmediately(ticket)) {
      // The successor may be stalled too.
      await Promise.all([...this.#role.loops.values()].map((loop) => loop.untilCaughtUp()));
      term.lifetime.ended.abort(new Error('another process has taken over'));
    }
    return untilAdmitted(ticket, wait.ended, () => {});
  }

  async #serve(hold: Hold, attempt: Wait): Promise<void> {
    if (!this.#term || this.#term.lifetime.ended.aborted) {
      if (this.#term) await this.#term.done;
      if (attempt.ended.aborted) return;
      const lifetime = this.#startLifetime();
      lifetime.abortOn(hold.session.signal);
      const done = this.#client.track(this.#role.work(lifetime.signal).finally(() => lifetime.end()));
      this.#term = { lifetime, done };
    }
    attempt.abortOn(hold.signal);
    attempt.abortOn(this.#term.lifetime.ended);
    await untilAborted(attempt.ended);
    if (this.#term.lifetime.ended.aborted) await this.#term.done;
  }

  #startLifetime(): Wait {
    const lifetime = Wait.start(this.#client.runtime, {}, this.#role.title);
    for (const signal of [this.#stop, this.#client.closing]) lifetime.abortOn(signal);
    return lifetime;
  }
}
