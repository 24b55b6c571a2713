import type { Probe } from '../../../src/base/probes.js';
import type { Method } from '../../../src/store/transport.js';
import type { Random } from '../../../src/testing/random.js';

interface Timed {
  /** Virtual milliseconds since the start of the run. */
  readonly at: number;
}

interface OnClient {
  /** The slot of the affected client. */
  readonly by: number;
}

interface WithDuration {
  /** The time after which the fault is cleared. */
  readonly forMs: number;
}

/**
 * A fault that hits a client when it passes a probe in the middle of an operation, or hits its next request
 * to etcd.
 */
export type ProbeEffect =
  | 'crash'
  | 'pause'
  | 'stall'
  | 'partition'
  | 'expire'
  | 'breakWatch'
  | 'loseReply'
  | 'delayRequest'
  | 'repeat';

/** A fault after which etcd rejects a client's requests, however often the client retries them. */
export type Rejection = Timed &
  OnClient &
  WithDuration & {
    /**
     * If set, the client first loses the response to its next transaction after this probe. The transaction
     * is applied, and only the requests that would find that out are rejected.
     */
    readonly afterLossAt?: Probe;
    /** Whether the client gets no error for the lost response. */
    readonly isSilent: boolean;
  } & ({ readonly do: 'deny'; readonly prefix: string } | { readonly do: 'rotatePassword' });

/** A fault of the proxy or of etcd's server, which can hit any request of any client. See `Frontend`. */
export type FrontendFault = Timed &
  WithDuration &
  (
    | { readonly do: 'resend'; readonly share: number; readonly upToMs: number }
    | { readonly do: 'etcdErrors'; readonly share: number }
    | { readonly do: 'reorder'; readonly upToMs: number }
  );

/** A fault of the workloads with `hasQueueFaults`. */
export type QueueFault = Timed &
  WithDuration &
  (
    | EventLoss
    /** Stalls the client that wrote the `turn` of a queue in format 2. */
    | { readonly do: 'stallDispatcher' }
    /** Takes a snapshot, and restores it after `forMs`. See `restore`. */
    | { readonly do: 'restore'; readonly compacts: boolean }
    | (OnClient & { readonly do: 'far'; readonly roundTripMs: number })
  );

/** Each watch of a queue silently misses a share of the revisions, or only the deletes in them. */
export interface EventLoss {
  readonly do: 'dropEvents';
  readonly share: number;
  readonly drops: 'all' | 'deletes';
}

/** A fault, described as data. */
export type Fault = Timed &
  (
    | (OnClient & WithDuration & { readonly do: 'pause' | 'suspend' | 'stall' })
    | (OnClient &
        WithDuration & {
          readonly do: 'partition';
          readonly blocks: 'both' | 'requests' | 'replies';
          readonly refuses: boolean;
          /** If set, only the connection to this member is cut. */
          readonly member: number | undefined;
        })
    | (OnClient & WithDuration & { readonly do: 'slow' | 'lagWatches'; readonly upToMs: number })
    | (OnClient & WithDuration & { readonly do: 'staleTerms' })
    /** A new client takes the slot after `forMs`. */
    | (OnClient & WithDuration & { readonly do: 'crash' })
    | (OnClient & { readonly do: 'jumpWall'; readonly ms: number })
    | (OnClient & { readonly do: 'breakStreams'; readonly kind: 'watch' | 'keepAlive' })
    | (OnClient & { readonly do: 'expire'; readonly stalledLeader: boolean })
    | (OnClient & { readonly do: 'compactUnderWatches' | 'killThread' })
    | (OnClient & {
        readonly do: 'loseRequest' | 'loseReply' | 'repeat';
        readonly method: Method | 'keepAlive';
        readonly nth: number;
        readonly isSilent: boolean;
        readonly lateMs: number;
      })
    | (OnClient & {
        readonly do: 'delayRequest' | 'delayReply';
        readonly method: Method | 'keepAlive';
        readonly nth: number;
        readonly isSilent: boolean;
        readonly lateMs: number;
      })
    | (OnClient &
        WithDuration & { readonly do: 'atProbe'; readonly probe: Probe; readonly effect: ProbeEffect })
    | (WithDuration & { readonly do: 'silence'; readonly member: number })
    | (WithDuration & {
        readonly do: 'lagMember';
        readonly member: number;
        readonly ms: number;
        readonly readsStale: boolean;
      })
    | (WithDuration & { readonly do: 'noSpace' })
    | { readonly do: 'compact' | 'leaderChange' }
    | Rejection
    | FrontendFault
    | QueueFault
  );

/** The kinds of faults that apply to every workload. */
export type Kind = Exclude<Fault, Rejection | FrontendFault | QueueFault>['do'];

const kinds: readonly Kind[] = [
  'pause',
  'suspend',
  'partition',
  'slow',
  'lagWatches',
  'staleTerms',
  'crash',
  'jumpWall',
  'breakStreams',
  'expire',
  'compactUnderWatches',
  'loseRequest',
  'loseReply',
  'repeat',
  'delayRequest',
  'delayReply',
  'atProbe',
  'silence',
  'lagMember',
  'noSpace',
  'compact',
  'leaderChange',
];

const probeEffects: readonly ProbeEffect[] = [
  'crash',
  'pause',
  'pause',
  'partition',
  'expire',
  'breakWatch',
  'loseReply',
  'delayRequest',
  'repeat',
];
const methods: readonly Method[] = ['txn', 'txn', 'txn', 'txn', 'get', 'leaseGrant', 'leaseRevoke'];

/**
 * Draws a subset of the fault kinds. Runs that mix all kinds find fewer bugs (swarm testing, Groce et al.,
 * 2012).
 */
export function drawKinds(random: Random): readonly Kind[] {
  const share = random.between(0.1, 0.7);
  const some = kinds.filter(() => random.next() < share);
  return some.length > 0 ? some : ['atProbe'];
}

export interface FaultScope {
  readonly kinds: readonly Kind[];
  readonly probes: readonly Probe[];
  readonly clients: number;
  readonly lengthMs: number;
}

export function drawFault(random: Random, { kinds, probes, clients, lengthMs }: FaultScope): Fault {
  const below = (end: number): number => Math.floor(random.between(0, end));
  const pick = <T>(list: readonly [T, ...T[]] | readonly T[]): T => list[below(list.length)] as T;
  const withProbability = (share: number): boolean => random.next() < share;
  const at = below(lengthMs);
  const by = below(clients);
  /** Usually short, but sometimes longer than a lease's TTL. */
  const forMs = withProbability(0.6) ? below(1_500) : below(8_000);
  const what = pick(kinds);
  const member = below(3);
  const request = {
    nth: 1 + below(3),
    isSilent: withProbability(0.5),
    lateMs: withProbability(0.5) ? below(500) : below(8_000),
  };
  switch (what) {
    case 'pause':
    case 'suspend':
    case 'stall':
    case 'crash':
    case 'staleTerms':
      return { at, by, forMs, do: what };
    case 'partition': {
      const blocks = pick(['both', 'requests', 'replies'] as const);
      return {
        at,
        by,
        forMs,
        do: what,
        blocks,
        refuses: withProbability(0.2),
        member: withProbability(0.4) ? member : undefined,
      };
    }
    case 'slow':
    case 'lagWatches':
      return { at, by, forMs, do: what, upToMs: withProbability(0.7) ? below(50) : below(2_000) };
    case 'jumpWall':
      return { at, by, do: what, ms: below(60_000) - 30_000 };
    case 'breakStreams':
      return { at, by, do: what, kind: pick(['watch', 'keepAlive'] as const) };
    case 'expire':
      return { at, by, do: what, stalledLeader: withProbability(0.5) };
    case 'compactUnderWatches':
    case 'killThread':
      return { at, by, do: what };
    case 'loseRequest':
    case 'loseReply':
    case 'repeat':
      return { at, by, do: what, method: withProbability(0.1) ? 'keepAlive' : pick(methods), ...request };
    case 'delayRequest':
      return { at, by, do: what, method: pick(methods), ...request };
    case 'delayReply':
      return { at, by, do: what, method: withProbability(0.3) ? 'keepAlive' : pick(methods), ...request };
    case 'atProbe':
      return { at, by, forMs, do: what, probe: pick(probes), effect: pick(probeEffects) };
    case 'silence':
      return { at, forMs, do: what, member };
    case 'lagMember':
      return { at, forMs, do: what, member, ms: 1 + below(1_000), readsStale: withProbability(0.3) };
    case 'noSpace':
      return { at, forMs, do: what };
    case 'compact':
    case 'leaderChange':
      return { at, do: what };
  }
}

/** The probes after which a client sends a transaction whose outcome it must know. */
const beforeWrites: readonly Probe[] = [
  'ticket.take',
  'hold.granted',
  'hold.release',
  'hold.release',
  'once.send',
];

/** @param prefixes the key prefixes that may be denied */
export function drawRejection(
  random: Random,
  { prefixes, clients, lengthMs }: Pick<FaultScope, 'clients' | 'lengthMs'> & { prefixes: readonly string[] },
): Rejection {
  const below = (end: number): number => Math.floor(random.between(0, end));
  const [prefix, afterLossAt] = [
    prefixes[below(2 * prefixes.length)],
    beforeWrites[below(beforeWrites.length + 1)],
  ];
  return {
    at: below(lengthMs),
    by: below(clients),
    forMs: random.next() < 0.7 ? below(1_500) : below(8_000),
    isSilent: random.next() < 0.3,
    ...(afterLossAt && { afterLossAt }),
    ...(prefix === undefined ? { do: 'rotatePassword' } : { do: 'deny', prefix }),
  };
}
