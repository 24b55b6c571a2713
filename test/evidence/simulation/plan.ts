import { Random } from '../../../src/testing/random.js';
import { type Configuration, withConfiguration, withFleetConfiguration } from './configuration.js';
import { drawFault, drawKinds, drawRejection, type Fault, type Kind } from './faults.js';
import { probesOf } from './probes.js';
import type { SimulatedWorkload } from './simulated-workload.js';

/**
 * Defines a run. All randomness derives from the plan, and removing faults leaves the rest of it unchanged.
 */
export interface Plan {
  readonly workload: string;
  readonly seed: number;
  /** @default three members, and clients without any of its features */
  readonly configuration?: Configuration;
  readonly ttlMs: number;
  /** The rate of each client's clocks. */
  readonly clockRates: readonly number[];
  /** The length of the fault phase, in virtual milliseconds. */
  readonly lengthMs: number;
  /** Sorted by time. */
  readonly faults: readonly Fault[];
  /**
   * Permanent faults, which are injected after all others are cleared. The clients must tolerate them.
   *
   * @default none
   */
  readonly permanent?: readonly Fault[];
  /**
   * The time that each client may take for a round after the fault phase.
   *
   * @default 60000
   */
  readonly recoveryLimitMs?: number;
  /**
   * The minimum time for which the clients continue after the fault phase, because some damage shows only
   * later.
   *
   * @default 0
   */
  readonly quietMs?: number;
  /**
   * Whether the faults are so mild that no client may lose a hold.
   *
   * @default false
   */
  readonly isHarmless?: boolean;
  /**
   * The interval at which etcd keeps electing leaders after the fault phase. Each election restarts all leases.
   *
   * @default no elections
   */
  readonly electionEveryMs?: number;
  /**
   * With `production`, clients batch reads, coalesce notifications and yield to the event loop. With
   * `immediate`, they do not, as in a user's World.
   *
   * @default 'production'
   */
  readonly scheduling?: 'production' | 'immediate';
  /**
   * The `keepRecent` of the clients, in the order in which they start. The list repeats.
   *
   * @default no client uses the option, `recent` or `clearFinished`
   */
  readonly keepRecent?: readonly number[];
}

/** The ranges for a plan's number of clients, length and number of faults. */
export interface Size {
  readonly name: 'micro' | 'full';
  readonly clients: readonly [low: number, high: number];
  readonly lengthMs: readonly [low: number, high: number];
  readonly faults: readonly [low: number, high: number];
}

export const micro: Size = { name: 'micro', clients: [2, 3], lengthMs: [300, 2_000], faults: [1, 8] };
export const full: Size = { name: 'full', clients: [3, 5], lengthMs: [10_000, 30_000], faults: [15, 60] };

export interface PlanOptions {
  readonly workload: string;
  /** The minimum number of clients that the workload needs. */
  readonly clients: number;
  readonly seed: number;
  readonly size: Size;
}

/** Generates the plan for a seed. */
export function draw({ workload, clients: needed, seed, size }: PlanOptions): Plan {
  const random = new Random(seed ^ hashOf(`${workload} ${size.name}`));
  const randomInt = ([low, high]: readonly [number, number]): number =>
    Math.floor(random.between(low, high + 1));
  const clients = Math.max(needed, randomInt(size.clients));
  const lengthMs = randomInt(size.lengthMs);
  const kinds = drawKinds(random);
  const probes = probesOf(workload);
  const faults = Array.from({ length: randomInt(size.faults) }, () =>
    drawFault(random, { kinds, probes, clients, lengthMs }),
  );
  const hasClockFaults = random.next() < 0.3;
  const ttlMs = random.next() < 0.5 ? 2_000 : 3_000;
  const clockRates = Array.from({ length: clients }, () => (hasClockFaults ? random.between(0.9, 1.1) : 1));
  const targeted =
    hasClockFaults && size.name === 'full' ? [cutOff(clockRates, randomInt([0, lengthMs]))] : [];
  // Some plans wait for their faults to end. Otherwise no fault in a micro run would outlast a lease.
  const isPatient = random.next() < 0.2;
  const ends = [...faults, ...targeted].map((fault) => ('forMs' in fault ? fault.at + fault.forMs : 0));
  return {
    workload,
    seed,
    ttlMs,
    clockRates,
    lengthMs: isPatient ? Math.max(lengthMs, ...ends) : lengthMs,
    faults: [...faults, ...targeted].sort((a, b) => a.at - b.at),
    quietMs: drawQuiet(random),
  };
}

/**
 * Partitions the client with the slowest clock right after a grant, until another client can take over its
 * hold. Random faults almost never produce this case.
 */
function cutOff(clockRates: readonly number[], at: number): Fault {
  const by = clockRates.indexOf(Math.min(...clockRates));
  return { at, by, do: 'atProbe', probe: 'hold.granted', effect: 'partition', forMs: 6_000 };
}

/** Draws `quietMs`: usually 0, but sometimes longer than a lease's TTL, or longer than any recovery takes. */
function drawQuiet(random: Random): number {
  const roll = random.next();
  return roll < 0.94 ? 0 : roll < 0.99 ? 4_000 : 15_000;
}

/** Generates the plan for a workload and a seed. */
export function drawFor(workload: SimulatedWorkload, size: Size['name'], seed: number): Plan {
  const plan = drawUnconfigured(workload, size, seed);
  const random = new Random(seed ^ hashOf(`${workload.name} ${size} configuration`));
  return 'draw' in workload ? withFleetConfiguration(plan, random) : withConfiguration(plan, random);
}

/** Generates the same plan without a configuration. */
export function drawUnconfigured(workload: SimulatedWorkload, size: Size['name'], seed: number): Plan {
  if ('draw' in workload) return workload.draw(size, seed);
  const { name, clients = 2, maxStallMs, latencyMs, deniable, outlastsElections, hasOutages } = workload;
  // Each addition has its own random stream, so that it leaves the plans of other workloads unchanged.
  let plan = draw({ workload: name, clients, seed, size: size === 'full' ? full : micro });
  if (latencyMs !== undefined) plan = withLatency(plan, latencyMs);
  if (maxStallMs !== undefined) plan = withStalls(plan, maxStallMs);
  if (deniable) plan = withRejections(plan, deniable);
  if (outlastsElections) plan = withElections(plan);
  if (hasOutages) plan = withOutage(plan);
  if (workload.skewedShare) plan = withClockSkew(plan, workload.skewedShare);
  if (workload.usesKeepRecent) plan = withKeepRecent(plan);
  if (workload.hasQueueFaults && !plan.isHarmless) plan = withQueueFaults(plan, workload.farShare);
  if (workload.hasMildRuns) plan = withMildFaults(plan);
  if (workload.hasOnlySilentFaults) plan = withSilentFaults(plan);
  return plan;
}

/** Adds some kinds of `QueueFault`, and short periods over quota, after which lists outlive their jobs. */
function withQueueFaults(plan: Plan, farShare = 0.2): Plan {
  const random = new Random(plan.seed ^ hashOf(`${plan.workload} queue faults`));
  const below = (end: number): number => Math.floor(random.between(0, end));
  const pick = <T>(...values: readonly T[]): T => values[below(values.length)]!;
  const lengthMs = Math.max(plan.lengthMs, 3_000);
  const period = (maxMs: number): { at: number; forMs: number } => ({
    at: below(lengthMs),
    forMs: below(maxMs),
  });
  const some = (share: number, drawOne: () => Fault | Fault[]): Fault[] =>
    random.next() < share ? Array.from({ length: Math.ceil(lengthMs / 4_000) }, drawOne).flat() : [];
  const added = [
    ...some(0.4, () => ({
      ...period(3_000),
      do: 'dropEvents',
      share: pick(0.05, 0.3, 1),
      drops: pick('all', 'deletes'),
    })),
    ...some(0.3, () => ({ ...period(1_000), do: 'noSpace' })),
    ...some(0.4, () => {
      const stall = { ...period(pick(600, 5_000)), do: 'stallDispatcher' } as const;
      // The second stall hits the standby that has taken over.
      return random.next() < 0.3 ? [stall, { ...stall, at: stall.at + 300 + below(300) }] : stall;
    }),
  ];
  if (random.next() < farShare)
    added.push({ at: 0, forMs: lengthMs, by: below(plan.clockRates.length), do: 'far', roundTripMs: 300 });
  const restores = random.next() < 0.15;
  if (restores) added.push({ ...period(pick(300, 3_000)), do: 'restore', compacts: pick(true, false) });
  // A lagging member of a World knows only the revisions of its first engine.
  const faults = plan.faults.filter((fault) => !restores || fault.do !== 'lagMember');
  return { ...plan, lengthMs, faults: [...faults, ...added].sort((a, b) => a.at - b.at) };
}

/** Replaces the faults of half of the plans with stalls and crashes, which often hit both dispatchers. */
function withMildFaults(plan: Plan): Plan {
  const random = new Random(plan.seed ^ hashOf('mild faults'));
  const below = (end: number): number => Math.floor(random.between(0, end));
  const lengthMs = Math.max(plan.lengthMs, 15_000);
  if (random.next() < 0.5) return plan;
  const scope = {
    kinds: ['crash', 'compact', 'breakStreams'],
    probes: [],
    clients: plan.clockRates.length,
    lengthMs,
  } as const;
  const faults = Array.from({ length: below(6) }, (): Fault[] => {
    const stall = { at: below(lengthMs), forMs: below(10_000), do: 'stallDispatcher' } as const;
    return random.next() < 0.5
      ? [drawFault(random, scope)]
      : [stall, { ...stall, at: stall.at + below(2_000) }];
  }).flat();
  const far = plan.faults.flatMap((fault) => (fault.do === 'far' ? { ...fault, forMs: lengthMs } : []));
  const clockRates = plan.clockRates.map(() => 1);
  return { ...plan, lengthMs, clockRates, faults: [...far, ...faults].sort((a, b) => a.at - b.at) };
}

/** Replaces the faults with those that may leave a view stale. Dropped events include those of the last calls. */
function withSilentFaults(plan: Plan): Plan {
  const random = new Random(plan.seed ^ hashOf('silent faults'));
  const lengthMs = 5_000;
  const isTrue = (share: number): boolean => random.next() < share;
  const period = (): { at: number; forMs: number } => {
    const at = Math.floor(random.between(0, 1_200));
    return { at, forMs: Math.floor(random.between(0, 3_000)) };
  };
  const faults = plan.faults.filter((fault) => fault.do === 'slow' && fault.at === 0);
  const restores = isTrue(0.5);
  if (restores) faults.push({ ...period(), do: 'restore', compacts: isTrue(0.5) });
  if (!restores || isTrue(0.3)) {
    const at = period().at + (isTrue(0.7) ? 2_000 : 0);
    const [share, drops] = [isTrue(0.7) ? 1 : 0.3, isTrue(0.8) ? 'all' : 'deletes'] as const;
    faults.push({ at, forMs: lengthMs - at, do: 'dropEvents', share, drops });
  }
  if (isTrue(0.3)) faults.push({ ...period(), do: 'noSpace' });
  const clockRates = plan.clockRates.map(() => 1);
  return { ...plan, lengthMs, quietMs: 0, clockRates, faults: faults.sort((a, b) => a.at - b.at) };
}

/** Gives the clients a `keepRecent` in half of the plans. The values are small, so that short runs trim. */
function withKeepRecent(plan: Plan): Plan {
  const random = new Random(plan.seed ^ hashOf('recent'));
  if (random.next() < 0.5) return plan;
  const values = random.next() < 0.5 ? [1, 2, 3, 6] : [0, 0, 1, 2, 4];
  const keepRecent = Array.from({ length: 3 }, () => values[Math.floor(random.between(0, values.length))]!);
  return { ...plan, keepRecent };
}

function withClockSkew(plan: Plan, share: number): Plan {
  const random = new Random(plan.seed ^ hashOf('skew'));
  if (random.next() < 1 - share) return plan;
  const jumps = plan.clockRates.map((_, by): Fault => {
    return { at: 0, by, do: 'jumpWall', ms: Math.floor(random.between(-3_000, 3_000)) };
  });
  return { ...plan, faults: [...jumps, ...plan.faults] };
}

/** Cuts all clients off from etcd in half of the plans, for long enough that several calls time out. */
function withOutage(plan: Plan): Plan {
  const random = new Random(plan.seed ^ hashOf('outage'));
  if (random.next() < 0.5) return plan;
  const at = Math.floor(random.between(0, plan.lengthMs));
  const forMs = Math.floor(random.between(2_000, 12_000));
  const cuts = plan.clockRates.map((_, by): Fault => {
    return {
      at,
      by,
      forMs,
      do: 'partition',
      blocks: 'both',
      refuses: random.next() < 0.5,
      member: undefined,
    };
  });
  const faults = [...plan.faults, ...cuts].sort((a, b) => a.at - b.at);
  return { ...plan, faults, lengthMs: Math.max(plan.lengthMs, at + forMs) };
}

/** Adds denied prefixes and rotated passwords, most of them right after a lost response. */
function withRejections(plan: Plan, prefixes: readonly string[]): Plan {
  const random = new Random(plan.seed ^ hashOf('rejections'));
  const scope = { prefixes, clients: plan.clockRates.length, lengthMs: plan.lengthMs };
  const added = Array.from({ length: Math.ceil(plan.faults.length / 2) }, () => drawRejection(random, scope));
  // The fault phase continues, so that the last of them can take effect.
  const lengthMs = plan.lengthMs + 1_000;
  return { ...plan, lengthMs, faults: [...plan.faults, ...added].sort((a, b) => a.at - b.at) };
}

/**
 * Makes etcd keep electing leaders in half of the plans, so that only a lease as short as a session's can
 * expire. Also crashes a holder, whose keys are then left to their leases.
 */
function withElections(plan: Plan): Plan {
  const random = new Random(plan.seed ^ hashOf('elections'));
  const by = Math.floor(random.between(0, plan.clockRates.length));
  const crash: Fault = { at: 0, by, do: 'atProbe', probe: 'hold.granted', effect: 'crash', forMs: 100 };
  return {
    ...plan,
    faults: random.next() < 0.5 ? [crash, ...plan.faults] : plan.faults,
    ...(random.next() < 0.5 && { electionEveryMs: plan.ttlMs + 1_500 }),
  };
}

/** Slows down most clients from the start, each by a different amount. */
function withLatency(plan: Plan, latencyMs: number): Plan {
  const random = new Random(plan.seed ^ hashOf('latency'));
  const slow = plan.clockRates.flatMap((_, by): Fault[] => {
    const upToMs = Math.ceil(random.between(0, latencyMs));
    return random.next() < 0.8 ? [{ at: 0, by, do: 'slow', upToMs, forMs: plan.lengthMs }] : [];
  });
  return { ...plan, faults: [...slow, ...plan.faults] };
}

/** Adds faults that block event loops, usually right after a grant, and that kill keep-alive threads. */
function withStalls(plan: Plan, maxStallMs: number): Plan {
  const random = new Random(plan.seed ^ hashOf('stalls'));
  const below = (end: number): number => Math.floor(random.between(0, end));
  const isHarmless = random.next() < 0.2;
  const stalls = Array.from({ length: isHarmless ? 1 : Math.ceil(plan.lengthMs / 4_000) }, () => ({
    at: random.next() < 0.3 ? 0 : below(plan.lengthMs),
    by: below(plan.clockRates.length),
    forMs: below((isHarmless ? 0.85 : 2) * maxStallMs),
  }));
  const added = stalls.flatMap((stall): Fault[] => {
    const kinds: readonly Kind[] = isHarmless
      ? ['leaderChange', 'jumpWall', 'breakStreams', 'compact']
      : ['killThread', 'partition', 'pause', 'suspend', 'slow', 'expire', 'leaderChange', 'staleTerms'];
    const concurrent = drawFault(random, { kinds, probes: [], clients: 1, lengthMs: stall.forMs });
    return [
      random.next() < 0.3
        ? { ...stall, do: 'stall' }
        : { ...stall, do: 'atProbe', probe: 'hold.granted', effect: 'stall' },
      { ...concurrent, at: stall.at + concurrent.at, ...('by' in concurrent && { by: stall.by }) },
    ];
  });
  return {
    ...plan,
    isHarmless,
    lengthMs: Math.max(plan.lengthMs, ...stalls.map(({ at, forMs }) => at + forMs)),
    faults: [...(isHarmless ? [] : plan.faults), ...added].sort((a, b) => a.at - b.at),
  };
}

/** Hashes a string, so that the same seed yields a different plan for each workload and size. */
export function hashOf(text: string): number {
  return Buffer.from(text).reduce((sum, byte) => Math.imul(sum ^ byte, 0x01000193), 0x811c9dc5);
}
