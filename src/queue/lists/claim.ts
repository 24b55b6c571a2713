import { HoldLostError, isConclaveError, ResourceExhaustedError } from '../../base/errors.js';
import { commitExactlyOnce } from '../../core/commit/exactly-once.js';
import type { Session } from '../../core/session/session.js';
import { TicketMessages } from '../../core/session/ticket-messages.js';
import { Ticket, type TicketEntry, type TicketRequest } from '../../core/wait-queue/ticket.js';
import { compare, type Compare, put } from '../../store/model/operations.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { fastBackoff, isUnreachableOrUnknown, retry } from '../../store/request/retry.js';
import type { Move } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import { idOf } from '../model/names.js';
import { encode, type JobBody, type JobRun } from '../model/records.js';
import type { JobClaim, JobVerdict, OwnedJob, SettlementEnd } from '../worker/verdict.js';
import type { ListedJob } from './change.js';
import type { ListKeys } from './keys.js';
import { type SettledClaim, RunSettlement } from './settlement.js';
import { hex, positionAt, revisionDigits, slice, type Stretch } from './stretch.js';

/** A run of this worker, as its jobs see it. */
export interface ClaimedRun {
  readonly keys: ListKeys;
  readonly key: string;
  /** The create revision of the run. */
  readonly token: bigint;
  readonly by: JobRun;
  /** The scopes whose rates count its jobs. */
  readonly counted: ReadonlySet<string> | undefined;
  /** Holds while the worker is registered. */
  readonly isRegistered: Compare;
  readonly ticketRequest: TicketRequest;
  readonly ticketEntries: readonly TicketEntry[];
  /** Makes the worker rewrite the run, because one of its claims has something to store. */
  markDue(): void;
}

/** One job of a run. */
export class RunClaim implements JobClaim, SettledClaim {
  readonly run: ClaimedRun;
  readonly name: string;
  readonly id: string;
  readonly ticket: Ticket;
  /** The stretch of the run that has the job. */
  stretch: Stretch;
  offset: number;
  /** The context of the `Queue` object that gets the job. */
  context: QueueContext;
  /** `gone`: the body is deleted, so the run only has to forget the job. `abandoned`: recovery has to return it. */
  state: 'held' | 'gone' | 'abandoned' | 'lost' = 'held';
  settlement: RunSettlement | undefined;
  hasStarted = false;
  hasProgress = false;
  onLost: (() => void) | undefined;

  constructor(
    context: QueueContext,
    run: ClaimedRun,
    job: { stretch: Stretch; offset: number; name: string },
  ) {
    this.context = context;
    this.run = run;
    this.name = job.name;
    this.id = idOf(job.name);
    this.stretch = job.stretch;
    this.offset = job.offset;
    this.ticket = new RunTicket(this, `job ${JSON.stringify(this.id)} of ${context.layout.title}`);
  }

  get session(): Session {
    return this.run.ticketRequest.session;
  }

  get position(): string {
    return hex(this.stretch.order, revisionDigits) + positionAt(this.stretch, this.offset);
  }

  get listed(): ListedJob {
    return { stretch: slice(this.stretch, this.offset, this.offset + 1), name: this.name };
  }

  /** Returns the conditions that hold while this delivery has the job. The run alone may outlast it. */
  guards(): readonly Compare[] {
    const { keys, key, token, isRegistered } = this.run;
    const { born } = this.stretch;
    return [
      isRegistered,
      compare.createRevision(key, '=', token),
      compare.createRevision(keys.body(this.name), '=', BigInt(born)),
      compare.modRevision(keys.pointer(this.name, born), '<', token),
    ];
  }

  /** Follows a run that another process has rewritten. @param stretch undefined if the run no longer has the job */
  observe(stretch: Stretch | undefined, offset: number, revision: bigint): void {
    const { messages } = this.ticket;
    const { cancel, lost = !stretch } = stretch ?? {};
    const wasCancelled = this.stretch.cancel !== undefined;
    this.stretch = stretch ?? this.stretch;
    this.offset = stretch ? offset : this.offset;
    if (typeof lost === 'object') messages.receive({ kind: 'forced', content: lost, revision });
    if (lost) return this.lose();
    if (!cancel || wasCancelled) return;
    messages.receive({ kind: 'ask', content: cancel, revision });
    this.settlement?.prepare();
  }

  lose(): void {
    if (this.state === 'lost') return;
    this.state = 'lost';
    if (this.settlement) this.settlement.onLost();
    else if (this.session.isAlive()) this.onLost?.();
  }

  settle(job: OwnedJob, verdict: JobVerdict, onEnd?: (end: SettlementEnd) => void): Promise<boolean> {
    const settlement = new RunSettlement(this, job, verdict, onEnd);
    this.settlement = settlement;
    this.onLost = undefined; // a claim may be in the old generation, and would keep the delivery alive
    if (this.state === 'held') settlement.prepare();
    else settlement.onLost();
    return settlement.result;
  }

  stepsMove({ body }: OwnedJob, steps: NonNullable<JobBody['steps']>): Move {
    return { if: this.guards(), then: [put(this.run.keys.body(this.name), encode({ ...body, steps }))] };
  }

  async writeProgress(report: string): Promise<void> {
    const { session, ticket } = this;
    const { keys, token } = this.run;
    const { signal } = session;
    const write = { if: this.guards(), then: [put(keys.progressOf(this.name, token), report)] };
    const lostError = (cause?: unknown): Error =>
      new HoldLostError(
        `${ticket.title} is no longer held`,
        { key: ticket.key, fencingToken: token },
        { cause },
      );
    this.hasProgress = true;
    const { isDone } = await retry(session.options.runtime, () => commitExactlyOnce(session, write, signal), {
      signal,
      backoff: fastBackoff,
      shouldRetry: (error) => isUnreachableOrUnknown(error) && !isSpaceExceeded(error),
    }).catch((error: unknown) => {
      if (isSpaceExceeded(error))
        throw new ResourceExhaustedError(
          `${ticket.title}: etcd is over quota, so its progress was not stored`,
          { cause: error },
        );
      throw isConclaveError(error, 'SESSION_LOST') ? lostError(error) : error;
    });
    if (!isDone) throw lostError();
  }
}

/** Lets a `Hold` rest on one job of a run, whose key it shares with others. */
class RunTicket extends Ticket {
  readonly #claim: RunClaim;
  readonly #title: string;

  constructor(claim: RunClaim, title: string) {
    const { ticketRequest, ticketEntries, token } = claim.run;
    const messages = new TicketMessages(title);
    messages.setCreateRevision(token);
    super(ticketRequest, ticketEntries, { createRevision: token, gotResponse: false, messages });
    this.#claim = claim;
    this.#title = title;
  }

  override get title(): string {
    return this.#title;
  }

  override guards(): readonly Compare[] {
    return this.#claim.guards();
  }
}
