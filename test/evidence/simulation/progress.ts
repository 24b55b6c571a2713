/** The workloads that check the progress guarantee, one for each of its bounds. */
import { Random } from '../../../src/testing/random.js';
import { workerKinds } from '../workload/progress/workers.js';
import { drawFault, type Fault, type FaultScope } from './faults.js';
import { FleetRun, scriptSlots } from './fleet.js';
import { hashOf } from './plan.js';
import { probesOf } from './probes.js';
import { namespace } from './run.js';
import type { FleetWorkload } from './simulated-workload.js';

type Scope = Omit<FaultScope, 'kinds'>;

interface Conditions {
  readonly ttlMs: number;
  /** The time in which a micro run adds work and injects faults. */
  readonly lengthMs: number;
  /** The time for which a run continues after that, and after its last fault. It must exceed the bound. */
  readonly quietMs: number;
  readonly maxJobMs: number;
  /** The share of the runs that have deploys. */
  readonly deploys: number;
  readonly hasPoisonJobs?: true;
  readonly hasLimits?: true;
  readonly hasThreads?: true;
  readonly hasContention?: true;
  readonly drawFaults?: (random: Random, scope: Scope) => Fault[];
}

/** A long TTL, so that a job that waits for a lease to expire is late. */
const shortRuns = { ttlMs: 10_000, lengthMs: 4_000, quietMs: 2_000, maxJobMs: 1_000 };
/** Jobs that are long enough to be interrupted more than once. */
const longRuns = { ttlMs: 2_000, lengthMs: 12_000, quietMs: 9_000, maxJobMs: 8_000, deploys: 0.3 };
/** Short jobs, so that workers are free while another process does no work. */
const absences = { ...longRuns, quietMs: 5_000, maxJobMs: 1_000, hasLimits: true } as const;

const conditionsByName: Readonly<Record<string, Conditions>> = {
  'progress-steady': { ...shortRuns, deploys: 0 },
  'progress-deploys': { ...shortRuns, deploys: 1 },
  'progress-losses': { ...shortRuns, quietMs: 8_000, deploys: 0.3, drawFaults: drawLosses },
  'progress-crashes': { ...longRuns, hasPoisonJobs: true, drawFaults: drawCrashes },
  'progress-outages': { ...longRuns, drawFaults: drawOutages },
  'progress-limits': { ...shortRuns, deploys: 0.5, hasLimits: true },
  'progress-limits-losses': {
    ...shortRuns,
    quietMs: 8_000,
    deploys: 0.3,
    hasLimits: true,
    drawFaults: drawLosses,
  },
  'progress-limits-crashes': {
    ...longRuns,
    hasLimits: true,
    hasPoisonJobs: true,
    drawFaults: (random, scope) => (random.next() < 0.7 ? drawCrashes : drawOutages)(random, scope),
  },
  'progress-threads': { ...absences, hasThreads: true, drawFaults: drawStall },
  'progress-denials': { ...absences, drawFaults: drawDenial },
  'progress-debounce': {
    ...shortRuns,
    lengthMs: 1_500,
    maxJobMs: 100,
    deploys: 0,
    hasContention: true,
  },
};

export const progressWorkloads: readonly FleetWorkload[] = Object.entries(conditionsByName).map(
  ([name, conditions]) => under(name, conditions),
);

/** The same workloads on queue format 2. */
export const listProgressWorkloads: readonly FleetWorkload[] = Object.entries(conditionsByName).map(
  ([name, conditions]) => ({
    ...under(`lists-${name}`, conditions, 2),
    skipsShortRun: name !== 'progress-limits-crashes',
  }),
);

function under(name: string, conditions: Conditions, queueFormat?: 2): FleetWorkload {
  const {
    ttlMs,
    quietMs,
    maxJobMs,
    deploys,
    hasPoisonJobs = false,
    hasLimits = false,
    hasThreads = false,
    hasContention = false,
    drawFaults,
  } = conditions;
  return {
    name,
    weight: hasContention ? 20 : 4,
    sometimes: hasContention ? [] : workerKinds.map((kind) => `${kind} start`),
    draw: (size, seed) => {
      const random = new Random(seed ^ hashOf(`${name} ${size}`));
      // With more than six idle workers, some of them do not watch the jobs.
      const clients =
        scriptSlots + Math.floor(size === 'full' ? random.between(4, 11) : random.between(1, 4));
      const lengthMs = (size === 'full' ? 2 : 1) * conditions.lengthMs;
      const faults = drawFaults?.(random, { clients, lengthMs, probes: probesOf('queue') }) ?? [];
      const clockRates = Array.from({ length: clients }, () => 1);
      return {
        workload: name,
        seed,
        ttlMs,
        clockRates,
        lengthMs,
        quietMs,
        faults: faults.sort((a, b) => a.at - b.at),
      };
    },
    run: (world, plan, frontend) => {
      const seed = plan.seed ^ hashOf(name);
      const random = new Random(seed);
      const hasDeploys = random.next() < deploys;
      const hasResyncs = drawFaults !== undefined || random.next() < 0.5;
      return new FleetRun(
        world,
        { ...plan, seed },
        {
          frontend,
          hasDeploys,
          hasResyncs,
          hasPoisonJobs,
          hasLimits,
          hasThreads,
          hasContention,
          maxJobMs,
          queueFormat,
        },
      ).run();
    },
  };
}

/** Most runs have no silent loss, whose bound would cover the slow recovery from any other. */
function drawLosses(random: Random, scope: Scope): Fault[] {
  const hasSilence = random.next() < 0.3;
  const losses = ['loseRequest', 'loseReply'] as const;
  const kinds = [...losses, ...losses, ...losses, 'breakStreams', 'compactUnderWatches'] as const;
  return Array.from({ length: 8 }, () => {
    const fault = drawFault(random, { ...scope, kinds });
    if (!('nth' in fault)) return fault;
    return { ...fault, nth: Math.ceil(random.between(0, 8)), isSilent: hasSilence && fault.isSilent };
  });
}

function drawCrashes(random: Random, scope: Scope): Fault[] {
  return Array.from({ length: 3 }, () => {
    const fault = drawFault(random, { ...scope, kinds: ['crash', 'crash', 'atProbe', 'atProbe', 'pause'] });
    return fault.do === 'atProbe' ? { ...fault, effect: 'crash' } : fault;
  });
}

function drawStall(random: Random, scope: Scope): Fault[] {
  return [{ ...drawAbsence(random, scope), do: 'stall' }];
}

function drawDenial(random: Random, scope: Scope): Fault[] {
  const prefix = random.next() < 0.5 ? `${namespace}/` : `${namespace}/queue/`;
  return [{ ...drawAbsence(random, scope), do: 'deny', prefix, isSilent: false }];
}

/** Draws a service, and a period of several TTLs. */
function drawAbsence(random: Random, { clients, lengthMs }: Scope): Record<'at' | 'by' | 'forMs', number> {
  return {
    at: Math.floor(random.between(0, lengthMs / 2)),
    by: Math.floor(random.between(scriptSlots, clients)),
    forMs: Math.floor(random.between(6_000, 14_000)),
  };
}

/** Draws an outage in each half of the run, in which etcd hangs or refuses connections. */
function drawOutages(random: Random, { clients, lengthMs }: Scope): Fault[] {
  return [0.1, 0.7].flatMap((share): Fault[] => {
    const at = Math.floor(lengthMs * random.between(share, share + 0.2));
    // A long outage lets every backoff reach its maximum.
    const forMs = Math.floor(random.between(500, random.next() < 0.1 ? 90_000 : lengthMs / 2));
    if (random.next() < 0.5) return [0, 1, 2].map((member) => ({ at, forMs, do: 'silence', member }));
    const cut = { at, forMs, do: 'partition', blocks: 'both', refuses: true, member: undefined } as const;
    return Array.from({ length: clients }, (_, by) => ({ ...cut, by }));
  });
}
