import { untilAborted } from '../../base/cancellation.js';
import { isConclaveError } from '../../base/errors.js';
import { sleep, type Timer } from '../../base/runtime.js';
import { Wait } from '../../base/wait.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { Acquirer } from '../../lock/acquirer.js';
import { untilFirst } from '../../lock/until-first.js';
import { Hold } from '../../core/hold/hold.js';
import type { Session } from '../../core/session/session.js';
import type { TicketSpec } from '../../core/wait-queue/ticket-spec.js';
import type { Ticket } from '../../core/wait-queue/ticket.js';
import { WaitQueue } from '../../core/wait-queue/wait-queue.js';
import { backgroundStore } from '../../store/traffic-classes.js';
import { prefix as keysUnder } from '../../store/model/operations.js';
import { restartBackoff } from '../../store/request/retry.js';
import { MaintenanceBackoff } from './backoff.js';

/** Work that one process does for all. It must be safe for two processes to do it concurrently. */
export interface Role {
  /** The prefix of the candidates' wait queue. */
  readonly prefix: string;
  readonly title: string;
  readonly spec: TicketSpec;
  /** Does the work until the signal aborts. Never rejects. */
  readonly work: (signal: AbortSignal) => Promise<unknown>;
}

/** One run of a role's work. */
interface Term {
  readonly lifetime: Wait;
  readonly done: Promise<unknown>;
}

/**
 * Keeps a ticket in the wait queue of a role, and does the work once that ticket is first.
 *
 * Workers that run one long computation after another lose every ticket before they can use it. A process that has
 * lost its ticket therefore does the work without one, but only while no ticket lasts: beside a healthy holder, its
 * clock would also decide what is due.
 */
export class Campaign {
  readonly #client: ClientContext;
  readonly #role: Role;
  readonly #stop: AbortSignal;
  /** The lifetime of the current ticket. */
  #attempt: Wait | undefined;
  /** Fires when the current ticket has lasted for a TTL. */
  #lasting: Timer | undefined;
  #term: Term | undefined;
  #hadTicket = false;
  /** The revision after the latest loss of a ticket, unless a ticket of this process has lasted since. */
  #lostAt: bigint | undefined;

  constructor(client: ClientContext, role: Role, stop: AbortSignal) {
    this.#client = client;
    this.#role = role;
    this.#stop = stop;
  }

  /** Campaigns until `stop` aborts or the client closes. Never rejects. */
  async run(): Promise<void> {
    const { closing, runtime, isForOneSession } = this.#client;
    const monitor = this.#client.failures.monitor(this.#role.title);
    const backoff = new MaintenanceBackoff(this.#client, restartBackoff.minMs);
    while (!closing.aborted && !this.#stop.aborted) {
      const startedAt = runtime.now();
      const error = await this.#useOneTicket();
      if (isConclaveError(error, 'SESSION_LOST') && isForOneSession) break;
      // In a stall, the ticket is lost with its role lease, but the session and the work outlast it.
      const isWorking = this.#term?.lifetime.ended.aborted === false;
      if (isWorking || isConclaveError(error, 'CONFLICT')) await this.#workIfVacant().catch(() => {});
      // With a partial permission, a process gets a ticket each time, and is rejected afterward.
      const isRejected = isConclaveError(error, 'AUTH');
      if (isRejected ? runtime.now() - startedAt > restartBackoff.maxMs : this.#hadTicket) backoff.reset();
      const signal = AbortSignal.any([closing, this.#stop]);
      if (signal.aborted) break;
      const delayMs = backoff.nextMs(error, runtime.now() - startedAt);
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

  /** The role is vacant if it has no ticket, or none has lasted from the previous loss to this one. */
  async #workIfVacant(): Promise<void> {
    const { store, closing } = this.#client;
    const oldest = { sort: ['create', 'ascend'], limit: 1, keysOnly: true, signal: closing } as const;
    const { header, kvs } = await backgroundStore(store).get(keysUnder(this.#role.prefix), oldest);
    const session = this.#client.openSession;
    if (kvs[0] && kvs[0].createRevision <= (this.#lostAt ?? header.revision)) this.#yieldToHolder();
    else if (session) this.#startTerm(session);
    this.#lostAt = header.revision;
  }

  #yieldToHolder(): void {
    this.#term?.lifetime.ended.abort(new Error('another process has the role'));
  }

  /** @returns the reason why the ticket could not be created or kept */
  async #useOneTicket(): Promise<unknown> {
    const client = this.#client;
    const { prefix, title, spec } = this.#role;
    const attempt = this.#startLifetime();
    this.#attempt = attempt;
    const acquirer = new Acquirer(client, {
      waitQueues: [new WaitQueue({ prefix, title })],
      title,
      views: client.idleViews,
      isThrottled: true,
      roleLeaseOf: (session) => session.roleLease(),
      waitStrategy: (ticket, wait) => this.#untilFirst(ticket, wait, attempt),
    });
    this.#hadTicket = false;
    try {
      const hold = await acquirer.acquire(spec, { signal: attempt.signal }, (grant) => new Hold(grant));
      await client.track(hold.runAndRelease(() => this.#serve(hold, attempt), { needsNoProof: true }));
      return attempt.ended.reason;
    } catch (error) {
      return error;
    } finally {
      attempt.end();
      this.#lasting?.cancel();
    }
  }

  async #untilFirst(ticket: Ticket, wait: Wait, attempt: Wait): Promise<'admitted'> {
    const { roleLease, session } = ticket.request;
    this.#hadTicket = true;
    if (roleLease) attempt.abortOn(roleLease.ended);
    let isFirst = false;
    const onLasting = (): void => {
      this.#lostAt = undefined;
      if (!isFirst) this.#yieldToHolder();
    };
    if (this.#term || this.#lostAt)
      this.#lasting = this.#client.runtime.setTimer(session.ttlMs, onLasting, { background: true });
    await untilFirst(ticket, wait.ended, () => {});
    isFirst = true;
    return 'admitted';
  }

  async #serve(hold: Hold, attempt: Wait): Promise<void> {
    if (attempt.ended.aborted) return;
    const { lifetime, done } = this.#startTerm(hold.session);
    attempt.abortOn(hold.signal);
    attempt.abortOn(lifetime.ended);
    await untilAborted(attempt.ended);
    if (lifetime.ended.aborted) await done;
  }

  /** Starts the work, unless it is running. */
  #startTerm(session: Session): Term {
    const previous = this.#term;
    if (previous?.lifetime.ended.aborted === false) return previous;
    const lifetime = this.#startLifetime();
    lifetime.abortOn(session.signal);
    const work = (): Promise<unknown> => this.#role.work(lifetime.signal).finally(() => lifetime.end());
    this.#term = { lifetime, done: this.#client.track(previous?.done.then(work) ?? work()) };
    return this.#term;
  }

  #startLifetime(): Wait {
    const lifetime = Wait.start(this.#client.runtime, {}, this.#role.title);
    for (const signal of [this.#stop, this.#client.closing]) lifetime.abortOn(signal);
    return lifetime;
  }
}
