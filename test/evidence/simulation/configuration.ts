/** Draws the deployment of a run, so that the simulation covers the clients and clusters that people operate. */
import type { Random } from '../../../src/testing/random.js';
import type { Fault, FrontendFault } from './faults.js';
import type { Plan } from './plan.js';

/** What applies to a whole run. Without any of it, anonymous clients connect directly to three members. */
export interface Configuration {
  /** The clients have a user, and so a role lease and lease pools. */
  readonly hasLogin?: true;
  /**
   * etcd reports a release that does not check the permissions of nested operations. Clients with a user then batch no
   * transactions, and send permission probes before they nest one.
   */
  readonly hasOldRelease?: true;
  /** The keys after which a session continues on another lease, so that a few holds fill one as hundreds do. */
  readonly keysPerLease?: number;
  readonly hasOneMember?: true;
  /** The clients expect duplicates of their writes. Only then does a plan have `resend` faults. */
  readonly isBehindEnvoy?: true;
  /** The requests that each client's throttle allows in flight, so that a few calls fill it as a burst does. */
  readonly credits?: number;
  readonly maxTxnOps?: number;
  /** A watch from a past revision waits for a loop that runs every 100 ms, as in etcd. */
  readonly hasLateWatches?: true;
}

/** The probability of each feature. A plan has two of the nine on average, and one plan in 13 has none. */
const share = 0.25;
/** The default of `sessionTtlMs`. */
const defaultTtlMs = 15_000;
/** The lowest `--max-txn-ops` that the manual supports. */
const lowestMaxTxnOps = 32;

/** Adds a configuration, and the faults that belong to it, to the plan of a workload with rounds. */
export function withConfiguration(plan: Plan, random: Random): Plan {
  const { configuration, faults } = draw(plan, random, { reorderMs: [1, 5, 20], resendMs: [1, 5, 20, 200] });
  const credits = random.next() < share ? { credits: Math.floor(random.between(1, 5)) } : {};
  const hasSmallLeases = configuration.hasLogin && random.next() < 0.5;
  const leases = hasSmallLeases ? { keysPerLease: Math.floor(random.between(1, 4)) } : {};
  const configured = {
    ...plan,
    configuration: { ...configuration, ...credits, ...leases },
    faults: merge(plan.isHarmless ? faults.filter((fault) => fault.do === 'reorder') : faults, plan.faults),
  };
  return random.next() < share ? withDefaultTtl(configured) : configured;
}

/**
 * The same for a fleet, which checks time bounds. It keeps the TTL for which its length is chosen, and its throttle,
 * because a full one is an overload. A fleet without faults gets none.
 */
export function withFleetConfiguration(plan: Plan, random: Random): Plan {
  // The bounds count round trips, so a delay must be a part of the shortest one.
  const { configuration, faults } = draw(plan, random, { reorderMs: [0.25], resendMs: [0.25] });
  return { ...plan, configuration, faults: plan.faults.length > 0 ? merge(faults, plan.faults) : [] };
}

function draw(
  { lengthMs }: Plan,
  random: Random,
  { reorderMs, resendMs }: Record<'reorderMs' | 'resendMs', readonly number[]>,
): { configuration: Configuration; faults: FrontendFault[] } {
  const isChosen = (): boolean => random.next() < share;
  const pick = (list: readonly number[]): number => list[Math.floor(random.between(0, list.length))]!;
  const configuration: Configuration = {
    ...(isChosen() && { hasLogin: true, ...(random.next() < 0.5 && { hasOldRelease: true }) }),
    ...(isChosen() && { hasOneMember: true }),
    ...(isChosen() && { isBehindEnvoy: true }),
    ...(isChosen() && { maxTxnOps: lowestMaxTxnOps }),
    ...(isChosen() && { hasLateWatches: true }),
  };
  // Half of the periods include the first requests, which open the sessions.
  const period = (): { at: number; forMs: number } => {
    const at = Math.max(0, Math.floor(random.between(-lengthMs, lengthMs)));
    return { at, forMs: Math.ceil(random.between(0, lengthMs - at)) };
  };
  const shares = [0.02, 0.1, 0.3];
  const faults: FrontendFault[] = [];
  if (configuration.isBehindEnvoy)
    faults.push({ ...period(), do: 'resend', share: pick(shares), upToMs: pick(resendMs) });
  if (isChosen()) faults.push({ ...period(), do: 'etcdErrors', share: pick(shares) });
  if (isChosen()) faults.push({ at: 0, forMs: lengthMs, do: 'reorder', upToMs: pick(reorderMs) });
  return { configuration, faults };
}

/** Whatever outlasted a lease in the plan still does. */
function withDefaultTtl(plan: Plan): Plan {
  const { ttlMs, lengthMs, quietMs = 0, electionEveryMs } = plan;
  const stretch = (ms: number): number => (ms > ttlMs ? ms + defaultTtlMs - ttlMs : ms);
  const isStretched = (fault: Fault): fault is Extract<Fault, { forMs: number }> =>
    'forMs' in fault && fault.at + fault.forMs <= lengthMs && !plan.isHarmless;
  const faults = plan.faults.map((fault) =>
    isStretched(fault) ? { ...fault, forMs: stretch(fault.forMs) } : fault,
  );
  const ends = plan.faults.filter(isStretched).map(({ at, forMs }) => at + stretch(forMs));
  return {
    ...plan,
    ttlMs: defaultTtlMs,
    faults,
    lengthMs: Math.max(lengthMs, ...ends),
    quietMs: stretch(quietMs),
    ...(electionEveryMs !== undefined && { electionEveryMs: stretch(electionEveryMs) }),
  };
}

function merge(added: readonly Fault[], faults: readonly Fault[]): Fault[] {
  return [...added, ...faults].sort((a, b) => a.at - b.at);
}
