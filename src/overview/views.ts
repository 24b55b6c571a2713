import type { LineKind } from '../line/line-kinds.js';
import type { Holder } from '../session/holder.js';

// What `conclave ui` shows and `conclave status` prints: plain JSON data. Times are ISO 8601, by the clock of
// the process that wrote them. Revisions and fencing tokens are strings of decimal digits.

/** The kind of resource that a row, a problem or an action refers to. */

export type ThingKind = LineKind | 'queue' | 'group' | 'gate';

/** Identifies the resource that a row, a problem or an action refers to. */
export interface Thing {
  readonly namespace: string;
  readonly kind: ThingKind;
  readonly name: string;
}

/** Something that somebody should look at. */
export interface Problem {
  /** `critical`: work stands still. `warning`: it may, before long. */
  readonly severity: 'critical' | 'warning';
  readonly about?: Thing;
  /**
   * What is the matter, in one sentence, with names and ages: "queue mails was paused by ops 3 m ago and has
   * 1,204 waiting jobs".
   */
  readonly text: string;
  /** What to do about it. */
  readonly advice: string;
}

/** A place in a line. */
export interface TicketView {
  readonly key: string;
  readonly fencingToken: string;
  /** Absent for other programs (Go, etcdctl). */
  readonly holder?: Holder;
  /** The lease of its session, as in the key `<ns>/session/<lease>`. */
  readonly lease?: string;
  /** Since when it stands in line. */
  readonly since?: string;
  /** Of a holder: since when it holds. Absent if that is not known. */
  readonly heldSince?: string;
  readonly mode?: 'read' | 'write';
  readonly permits?: number;
  /** What a candidate of an election stands for. */
  readonly value?: string;
}

/** A lock or an election. */
export interface LineView extends Thing {
  readonly kind: LineKind;
  /** The first of them, in their order; `holderCount` and `waiterCount` count all. */
  readonly holders: readonly TicketView[];
  readonly holderCount: number;
  readonly waiters: readonly TicketView[];
  readonly waiterCount: number;
  /** Of a semaphore: how many permits there are. */
  readonly limit?: number;
  /** And how many of them are held. */
  readonly used?: number;
  readonly problem?: Problem;
}

export interface QueueView extends Thing {
  readonly kind: 'queue';
  readonly jobs: Readonly<Record<'ready' | 'grouped' | 'delayed' | 'held' | 'running' | 'dead', number>>;
  /** Processes that wait for a job. */
  readonly workers: number;
  /** Running jobs whose worker is still there. */
  readonly claims: number;
  readonly isPaused: boolean;
  readonly pausedBy?: Holder;
  readonly pausedSince?: string;
  /** Of the job that has waited longest of those that could run: when it was enqueued; after a delay or a retry, when it was first seen in front. */
  readonly oldestSince?: string;
  /** Jobs in the last minute; absent until 10 s of it were seen. */
  readonly perMinute?: { readonly enqueued: number; readonly ended: number };
  readonly problem?: Problem;
}

export interface JobView {
  readonly id: string;
  readonly state: 'ready' | 'grouped' | 'delayed' | 'held' | 'running' | 'dead';
  /** As JSON, cut off after some 2,000 characters. */
  readonly value: string;
  readonly priority: number;
  readonly group?: string;
  readonly enqueuedAt?: string;
  readonly runAt?: string;
  /** Of a dead letter: when it became one. */
  readonly diedAt?: string;
  /** The ids of those it waits for. */
  readonly after?: readonly string[];
  readonly attempts: number;
  readonly failures: number;
  readonly crashes: number;
  readonly errors: readonly {
    readonly attempt: number;
    readonly at?: string;
    readonly error: string;
    /** The error's code, causes and stack frames, one per line. */
    readonly details?: string;
  }[];
  /** The value of the pending next run, in the same form as `value`. */
  readonly nextValue?: string;
  /** Of one that runs. */
  readonly worker?: Holder;
  readonly runningSince?: string;
  readonly progress?: string;
}

export interface ScheduleView {
  readonly name: string;
  /** "0 3 * * *, Europe/Berlin" or "every 5 m". */
  readonly timing: string;
  readonly next?: string;
}

export interface GroupView extends Thing {
  readonly kind: 'group';
  readonly members: readonly {
    readonly id: string;
    readonly value: string;
    readonly holder?: Holder;
    readonly since?: string;
    /** The shards that it owns. */
    readonly shards: readonly number[];
  }[];
  readonly memberCount: number;
  /** How many shards the group has, and which of them nobody owns. */
  readonly shardCount?: number;
  readonly orphanShards?: readonly number[];
}

/** One that is closed; an open one is not stored. */
export interface GateView extends Thing {
  readonly kind: 'gate';
  readonly closedBy?: Holder;
  readonly since?: string;
}

/** Sessions that wait for each other: each holds what the one before wants. If one task of each does both, none of them goes on. */
export interface Circle {
  readonly links: readonly { readonly thing: Thing; readonly holder?: Holder; readonly lease: string }[];
}

export interface EtcdMemberView {
  readonly name: string;
  readonly address: string;
  readonly isLeader: boolean;
  readonly version?: string;
  readonly databaseBytes?: number;
  /** The limit on `databaseBytes`, which is negative if it is disabled. Omitted before etcd 3.6. */
  readonly quotaBytes?: number;
  /** Why it does not answer. */
  readonly error?: string;
}

export interface StoreView {
  /** Whether the last look was answered. If not, all else is as it was at `asOf`. */
  readonly isAnswering: boolean;
  readonly asOf: string;
  readonly error?: string;
  readonly endpoints: readonly string[];
  /** Empty where there are none to ask, as in memory. */
  readonly members: readonly EtcdMemberView[];
  /** Of the whole cluster: `members` has only those at `endpoints`. */
  readonly memberCount?: number;
  readonly alarms: readonly string[];
}

/** The locks of one kind in a namespace, or its elections. */
export interface LineCounts {
  readonly kind: LineKind;
  /** Tickets that hold. */
  readonly holders: number;
  readonly waiters: number;
  /** Of the waiter that has waited longest: since when. Absent if nobody waits, or if that is not known. */
  readonly oldestSince?: string;
}

export interface NamespaceView {
  readonly name: string;
  /** Of each kind that somebody uses: for monitoring, which may not read every line. */
  readonly lines?: readonly LineCounts[];
  /** Shards that no member of their group owns. */
  readonly orphanShards?: number;
  readonly closedGates?: number;
  readonly locks: number;
  readonly elections: number;
  readonly waiters: number;
  readonly queues: number;
  readonly jobs: number;
  readonly dead: number;
  readonly members: number;
  readonly sessions: number;
}

/** On every page. */
export interface Summary {
  /** Now, by the clock of who has looked: ages are reckoned from it. */
  readonly at: string;
  readonly revision: string;
  readonly store: StoreView;
  readonly namespaces: readonly NamespaceView[];
  /** The most urgent first, at most 50; `problemCount` counts all. */
  readonly problems: readonly Problem[];
  readonly problemCount: number;
  /** Of all problems. */
  readonly criticalCount: number;
  /** Whether the page may offer actions. */
  readonly allowsChanges: boolean;
}

/** A page of a list: `next` is the `after` of the next one. */
export interface Page<Row> {
  readonly rows: readonly Row[];
  /** Of the whole list. */
  readonly count: number;
  readonly next?: string;
}

/** What somebody looks at. `search` looks in names, and in those of holders and waiters. */
export type ViewRequest =
  | ({ readonly view: 'home' } & Omit<ListRequest, 'after'>)
  | ({ readonly view: 'locks' | 'elections' | 'queues' | 'groups' | 'gates' } & ListRequest)
  | { readonly view: 'line'; readonly thing: Thing }
  | {
      readonly view: 'queue';
      readonly thing: Thing;
      readonly state?: JobView['state'];
      readonly after?: string;
    }
  | { readonly view: 'group'; readonly thing: Thing };

export interface ListRequest {
  readonly namespace?: string;
  readonly search?: string;
  readonly after?: string;
}

/** The answer to a request of the same `view`. */
export type View =
  | {
      readonly view: 'home';
      readonly summary: Summary;
      readonly circles: readonly Circle[];
      readonly first: FirstOfAll;
    }
  | { readonly view: 'locks' | 'elections'; readonly summary: Summary; readonly page: Page<LineView> }
  | { readonly view: 'queues'; readonly summary: Summary; readonly page: Page<QueueView> }
  | { readonly view: 'groups'; readonly summary: Summary; readonly page: Page<GroupView> }
  | { readonly view: 'gates'; readonly summary: Summary; readonly page: Page<GateView> }
  | {
      readonly view: 'line';
      readonly summary: Summary;
      /** The first 100 waiters; without holders and waiters if nobody is there. */
      readonly line: LineView;
      /** What its holders wait for themselves, and what its waiters hold: who blocks whom. */
      readonly blockedBy: readonly LineView[];
      readonly circles: readonly Circle[];
    }
  | {
      readonly view: 'queue';
      readonly summary: Summary;
      readonly queue: QueueView;
      readonly schedules: readonly ScheduleView[];
      /** Of the state that was asked for. */
      readonly jobs: Page<JobView>;
    }
  | { readonly view: 'group'; readonly summary: Summary; readonly group: GroupView };

/**
 * Of each list the 20 rows that deserve a look before the others: those with a problem, then those with the most waiters or jobs, then by name.
 * With `search`, what one field finds wherever it is. `next` is absent.
 */
export interface FirstOfAll {
  readonly locks: Page<LineView>;
  readonly elections: Page<LineView>;
  readonly queues: Page<QueueView>;
  readonly groups: Page<GroupView>;
  readonly gates: Page<GateView>;
}

/** A change that a user requests from the dashboard. Actions are accepted only if `allowChanges` is set. */
export type Action =
  /** Sends a release request to all holders. */
  | { readonly do: 'ask'; readonly thing: Thing; readonly reason: string }
  /** Force-releases the ticket with exactly this key and fencing token. */
  | {
      readonly do: 'force';
      readonly thing: Thing;
      readonly reason: string;
      readonly key: string;
      readonly fencingToken: string;
    }
  | { readonly do: 'pause' | 'resume'; readonly thing: Thing }
  /**
   * Acts on one job: `retry` or `drop` a dead-letter job, `run` a delayed job immediately, or `cancel` an
   * unfinished job.
   */
  | { readonly do: 'retry' | 'drop' | 'run' | 'cancel'; readonly thing: Thing; readonly id: string }
  /** Opens a gate. */
  | { readonly do: 'open'; readonly thing: Thing };
