import { toText } from '../base/bytes.js';
import { ClosedError } from '../base/errors.js';
import { checkOptions, raceSignal, settledWithin } from '../base/wait.js';
import { whenAborted } from '../base/when-aborted.js';
import { Acquirer } from '../hold/acquirer.js';
import type { Connection } from '../hold/client-context.js';
import { handledOnClose } from '../hold/handled-on-close.js';
import { Hold } from '../hold/hold.js';
import { mirror } from '../store/read/mirror.js';
import { readTicket, type TicketInfo } from '../line/ticket-value.js';
import { checkWheneverHeld, wheneverHeld, type WheneverHeldOptions } from '../hold/whenever-held.js';
import { get, prefix } from '../store/model/operations.js';
import { readTogether } from '../store/read/read-together.js';
import { candidateSpec, Disagreement, plan, shardsOf } from './planner.js';
import { readPlan } from './plan.js';
import { type ShardWork, ShardWorkers } from './shard-workers.js';
import type { ShardsLayout } from './shards-layout.js';

/** What shards need of a membership. */
export interface ShardMember {
  readonly id: string;
  /** Aborts when the membership ends other than by leaving. */
  readonly signal: AbortSignal;
  /** @internal Aborts when the membership ends, also by leaving. */
  readonly ending: AbortSignal;
  leave(): Promise<void>;
}

/** `drainTimeoutMs` is for the work on all shards together; `pauseMs` and `onError` are for each shard. */
export interface ShardRunOptions<Membership> extends WheneverHeldOptions {
  /** The membership in this group that gets the shards. @default a new one for this run, with an empty value */
  readonly member?: Membership;
}

/** A shard, as others see it. */
export interface ShardState {
  readonly shard: number;
  /** The id of the member that is to have it; undefined before the first plan. */
  readonly assignedTo: string | undefined;
  /** The one that has it; undefined: nobody. */
  readonly owner: TicketInfo | undefined;
}

/**
 * Work divided among the members of a group: there is a fixed number of shards, and each is owned by one member.
 *
 * Guarantees:
 * - At any revision of the store, a shard has one owner at most: the holder of its mutex, `<group>/shards/<number>`. Each
 *   owner's `fencingToken` is larger than that of all before it.
 * - A shard is handed over only when the work on it has ended. Its owner is told to stop, by `signal`, and keeps the shard
 *   until then.
 * - The plan is even: no member gets two shards more than another. Members that stay keep their shards, up to their share.
 *   Only the excess and the shards of members that are gone move: at most ceil(shards / members) when one joins or leaves.
 *
 * Not guaranteed: that an owner paused past its lease has noticed. Guard writes to the store with `hold.guard()`,
 * and writes elsewhere with `hold.fencingToken`.
 *
 * One of the members that take part, the leader of the election `<group>/shards`, plans which member gets which shard. The
 * plan only says who asks for which mutex: safety does not rest on it.
 */
export class Shards<Membership extends ShardMember = ShardMember> {
  readonly #connection: Connection;
  readonly #layout: ShardsLayout;
  readonly #join: (signal: AbortSignal | undefined) => Promise<Membership>;

  /** @internal @param join called when `run` is given no member */
  constructor(
    connection: Connection,
    layout: ShardsLayout,
    join: (signal: AbortSignal | undefined) => Promise<Membership>,
  ) {
    this.#connection = connection;
    this.#layout = layout;
    this.#join = join;
  }

  /**
   * Takes part: runs `work` for each shard that this member gets, all at the same time, until `signal` aborts or the
   * membership ends. The `hold.signal` of a shard aborts when the shard is lost or is to be handed over. Then `work` should
   * end soon: the next owner waits for it. When `work` returns, it runs again after a pause, for as long as the member has
   * the shard.
   *
   * When `signal` aborts, each `hold.signal` does, with the same reason, while the shards are still held. This resolves when
   * all work has ended, or after `drainTimeoutMs`. Work that still runs then releases its shard when it ends.
   *
   * @throws the error of `work`, unless there is an `onError`: the work on the other shards has been told to stop, and waited
   * for; ConflictError if other members name another number of shards; ClosedError (not an unhandled rejection if the call is
   * not awaited); AuthError; the error that ended the membership; SessionLostError on a Conclave that has only one session;
   * TypeError, RangeError for bad arguments, before any I/O
   */
  run(work: ShardWork, options: ShardRunOptions<Membership> = {}): Promise<void> {
    return handledOnClose(this.#connection, this.#run(work, options));
  }

  async #run(work: ShardWork, options: ShardRunOptions<Membership>): Promise<void> {
    const { title } = this.#layout;
    checkOptions(options, ['member', 'signal', 'drainTimeoutMs', 'pauseMs', 'onError'], `${title}: run`);
    const { member, ...others } = options;
    checkWheneverHeld(work, others, 'run');
    const { signal } = others;
    this.#connection.closing.throwIfAborted();
    if (signal?.aborted) return;
    const joined = member ?? (await this.#joinUnless(signal));
    if (!joined) return;
    try {
      await this.#runAs(joined, work, others);
    } finally {
      if (!member) await joined.leave();
    }
  }

  /** All shards at one revision: which member is to have each, and which one has it. One read. */
  async inspect(): Promise<{ readonly revision: bigint; readonly shards: readonly ShardState[] }> {
    const { planKey, linesPrefix, shards } = this.#layout;
    const { store, closing } = this.#connection;
    closing.throwIfAborted();
    const { revision, results } = await readTogether(store, [
      get(planKey),
      get(prefix(linesPrefix), { sort: ['create', 'ascend'] }),
    ]);
    const [planned, tickets] = results;
    const assignment = readPlan(planned.kvs[0], shards);
    const owners = new Map<number, TicketInfo>();
    for (const ticket of tickets.kvs) {
      const shard = this.#layout.shardIn(toText(ticket.key));
      if (shard !== undefined && !owners.has(shard)) owners.set(shard, readTicket(ticket));
    }
    const states = Array.from({ length: shards }, (_, shard) => ({
      shard,
      assignedTo: assignment[shard],
      owner: owners.get(shard),
    }));
    return { revision, shards: states };
  }

  /** @returns undefined if the signal aborted before this process was a member */
  async #joinUnless(signal: AbortSignal | undefined): Promise<Membership | undefined> {
    try {
      return await this.#join(signal);
    } catch (error) {
      if (signal?.aborted && error === signal.reason) return undefined;
      throw error;
    }
  }

  async #runAs(member: ShardMember, work: ShardWork, options: WheneverHeldOptions): Promise<void> {
    const { signal, drainTimeoutMs = 10_000, ...others } = options;
    const { runtime, closed } = this.#connection;
    const life = new AbortController();
    let failure: { readonly error: unknown } | undefined;
    const end = (error: unknown): void => {
      if (life.signal.aborted) return;
      failure = { error };
      life.abort(error);
    };
    const forgetStop = signal && whenAborted(signal, () => life.abort(signal.reason));
    const forgetLeft = whenAborted(member.ending, () =>
      member.signal.aborted ? end(member.signal.reason) : life.abort(left),
    );
    const workers = new ShardWorkers(this.#connection, this.#layout, { ...others, work, onFailed: end });
    const taking = Promise.all([
      this.#campaign(member.id, life.signal).catch(end),
      this.#follow(member.id, workers, life.signal).catch(end),
    ]);
    await untilAborted(life.signal);
    workers.want(new Set(), life.signal.reason);
    forgetStop?.();
    forgetLeft();
    const ended = raceSignal(Promise.all([taking, workers.ended()]), closed);
    await settledWithin(runtime, ended, drainTimeoutMs);
    if (failure) throw failure.error;
  }

  /** Is a candidate for as long as it takes shards, and plans while it leads. */
  async #campaign(id: string, signal: AbortSignal): Promise<void> {
    const { candidates, title } = this.#layout;
    const connection = this.#connection;
    const acquirer = new Acquirer(connection, { lines: [candidates], title });
    const spec = candidateSpec(this.#layout, id);
    await wheneverHeld(
      connection,
      {
        title,
        acquire: (until) => acquirer.acquire(spec, { signal: until }, (grant) => new Hold(grant)),
        work: (hold) => plan(connection, this.#layout, { signal: hold.signal, guard: () => hold.guard() }),
        isFinal: (error) => error instanceof Disagreement,
      },
      { signal },
    );
  }

  /** Acquires and gives up shards as the plan says. */
  async #follow(id: string, workers: ShardWorkers, signal: AbortSignal): Promise<void> {
    const { planKey, title } = this.#layout;
    try {
      for await (const state of mirror(this.#connection.store, planKey, { signal, latestOnly: true })) {
        // All work has been told to stop already. Nothing would stop work that began now.
        if (signal.aborted) return;
        workers.want(
          shardsOf(id, this.#layout, state),
          new Error(`${title}: another member is to have this shard`),
        );
      }
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }
}

const left = new ClosedError('the member has left its group');

function untilAborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => void whenAborted(signal, resolve));
}
