import { textOf } from './facts.js';
import type { Stall } from './invariants/reasons.js';
import { type Entry, type Note, notesOf, type Operation } from './record.js';

/**
 * The client name under which faults appear in the history. `note.what` is the fault, or `healed` when all
 * faults have been cleared.
 */
export const nemesis = 'nemesis';

export interface Period {
  readonly from: number;
  readonly to: number;
}

/** A fault, and the period in which it may be in effect. */
type Fault = Note & Period;

/** The time step of a simulation, which clears a fault at most this late. */
export const stepMs = 50;
/** The tolerance for events at the same virtual time. */
const momentMs = 1;
/** How long a fault may have aftereffects, such as lost sessions and requests that await a response. */
export const aftereffectsMs = 10_000;
/** The longest wait for a request that gets no response, with its retry (docs/reference/failures.md). */
export const lostRequestMs = 15_500;
/** Latency up to this causes no timeout. */
export const maxLatencyMs = 40;

/** The note that a fault hit a request. The client may wait for `awaitsMs`, and etcd may receive it within `forMs`. */
export const requestHit = 'request hit';
/** The note that a denial or a password change has followed a lost response. */
export const rejectedAfterLoss = 'rejected after a loss';
/** The note that etcd delays an event by `forMs`, because its watch started at a past revision. */
export const lateEvent = 'late event';
/**
 * The note that etcd was restored from a snapshot of `savedAt`. The history omits the changes that this erased, which
 * have the revisions after `keptUpTo`, up to `erasedUpTo`.
 */
export const restored = 'restored';

/** These notes delay no request and stop no process that keeps running. */
const harmless = ['healed', 'crash', 'sudden crash', 'compact', 'password', lateEvent];
/** These faults delay a message by at most `upToMs`, and it still arrives. */
const delaysOnly = ['slow', 'reorder', 'resend'];
const instantaneous = /^(sudden )?(crash|expire|compact.*|break.*|leaderChange|jumpWall|killThread)$/;
/** These faults wait for a probe or a request, and have no effect until another note records that they hit it. */
const armed = /^(sudden )?(atProbe|(lose|delay)(Request|Reply)|repeat)$/;
const rejections = ['deny', 'rotatePassword', rejectedAfterLoss];
/** After these faults, a client may not know whether a request was applied, and etcd may receive it twice. */
const lossy = /^(sudden )?(request hit|resend|partition|silence|pause|suspend|etcdErrors)/;

/**
 * Finds the faults that may explain an observation, by client and time.
 *
 * A real cluster records only the start of a fault. Its victims are unknown, and etcd may misbehave after the fault
 * was undone, so such a fault counts for all clients until the end of the run.
 */
export class InjectedFaults {
  readonly #faults: readonly Fault[];

  constructor(entries: readonly Entry[]) {
    this.#faults = notesOf(entries)
      .filter(
        ({ client, what, facts }) => client === nemesis && !armed.test(what) && !('afterLossAt' in facts),
      )
      .map((note) => ({ ...note, from: note.at, to: endOf(note) }));
  }

  /**
   * Moves the start of a call back to the oldest state that a stale read during the call may have returned. This
   * applies to every client, because a history does not show which member served a read.
   */
  backdate<T extends Pick<Operation, 'invokedAt' | 'returnedAt'>>(call: T): T {
    const { invokedAt, returnedAt } = call;
    const times = this.#during({ from: invokedAt, to: returnedAt })
      .filter(({ facts }) => facts['readsStale'] === true)
      .map(({ from, facts }) => Math.max(invokedAt, from) - Number(facts['ms'] ?? Infinity));
    return { ...call, invokedAt: Math.min(invokedAt, ...times) };
  }

  /** A compaction affects every client, even if it is aimed at the watches of one. */
  mayHaveCompacted(period: Period): boolean {
    return this.#during(period).some(({ what }) => what.includes('compact'));
  }

  /** Returns until when a client's view may lack a change without its knowledge, apart from its periodic resync. */
  dropsEventsUntil(): number {
    const ends = this.#faults.map(({ what, at, to }) =>
      what === 'dropEvents' ? to : what === restored ? at : -Infinity,
    );
    return Math.max(...ends);
  }

  mayBeOverQuota(period: Period): boolean {
    return this.#during(period).some(({ what }) => what === 'noSpace');
  }

  /** Checks whether leases may have ended early. @param client the client that granted them, if that is known */
  mayHaveRevoked(period: Period, client?: string): boolean {
    return this.#during(period, client).some(({ what }) => what === 'expire' || what === 'sudden expire');
  }

  mayHaveCrashed(period: Period, client?: string): boolean {
    return this.#during(period, client).some(({ what }) => what === 'crash' || what === 'sudden crash');
  }

  /** Checks whether etcd may have rejected a client's permission or password. */
  mayHaveRejected(period: Period, client: string): boolean {
    return this.#during(period, client).some(({ what }) => rejections.includes(what));
  }

  mayHaveLostResponse(period: Period, client: string): boolean {
    return this.#during(period, client).some(({ what }) => lossy.test(what));
  }

  /** Returns until when a client may await a request that a fault hit, which can outlast the other faults. */
  awaitsResponseUntil(client: string): number {
    const hit = this.#faults.filter((fault) => fault.what === requestHit && hits(fault, client));
    return Math.max(0, ...hit.map(({ at, facts }) => at + Number(facts['awaitsMs'])));
  }

  /** Returns since when etcd has delayed the oldest event that a client still lacks during a period, or Infinity. */
  lacksEventSince({ from, to }: Period, client: string): number {
    const late = this.#faults.filter((fault) => fault.what === lateEvent && hits(fault, client));
    const pending = late.filter(({ at, facts }) => at <= to && from < at + Number(facts['forMs']));
    return Math.min(...pending.map(({ at }) => at));
  }

  /** Checks whether a proxy may have resent a request. */
  mayHaveResent(period: Period): boolean {
    return this.#during(period).some(({ what }) => what === 'resend');
  }

  /** Returns the faults that may delay a client during a period, if only by their aftereffects. */
  delaying({ from, to }: Period, client: string): Note[] {
    return this.#during({ from: from - aftereffectsMs, to }, client).filter(
      ({ what }) => !harmless.includes(what),
    );
  }

  /** Returns the jumps of wall clocks until a time, in milliseconds. A jump is never undone. */
  wallJumpsUntil(to: number): number[] {
    return this.#during({ from: -Infinity, to })
      .filter(({ what }) => what === 'jumpWall')
      .map(({ facts }) => Number(facts['ms'] ?? Infinity));
  }

  #during({ from, to }: Period, client?: string): Fault[] {
    return this.#faults.filter(
      (fault) => fault.from <= to && from < fault.to && (client === undefined || hits(fault, client)),
    );
  }
}

/**
 * Returns how long these faults together may delay one message, or Infinity if they may do more than add a small
 * latency. A checker that allows for this latency need not be skipped.
 */
export function latencyOf(faults: readonly Note[]): number {
  const total = faults
    .map(({ what, facts }) => (delaysOnly.includes(what) ? Number(facts['upToMs'] ?? Infinity) : Infinity))
    .reduce((sum, ms) => sum + ms, 0);
  return total <= maxLatencyMs ? total : Infinity;
}

function endOf({ at, what, facts }: Note): number {
  const isSimulated = 'do' in facts || 'by' in facts;
  if (isSimulated && instantaneous.test(what)) return at + momentMs;
  return at + Number(facts['forMs'] ?? Infinity) + stepMs;
}

function hits({ facts }: Note, client: string): boolean {
  if ('by' in facts) return client.startsWith(`c${textOf(facts, 'by')}.`);
  return (facts['client'] ?? client) === client;
}

/** Returns the stalls in the order in which they started. */
export function stallsOf(entries: readonly Entry[]): Stall[] {
  return notesOf(entries)
    .filter(({ client, what }) => client === nemesis && what === 'stall begins')
    .map(({ at, facts }) => ({ client: textOf(facts, 'client'), from: at, to: at + Number(facts['forMs']) }));
}

/**
 * Returns the time at which the faults were last cleared. A run may have had earlier periods without faults.
 */
export function healedAt(entries: readonly Entry[]): number {
  const isHealing = (entry: Entry): boolean =>
    entry.kind === 'note' && entry.client === nemesis && entry.what === 'healed';
  return entries.findLast(isHealing)?.at ?? 0;
}
