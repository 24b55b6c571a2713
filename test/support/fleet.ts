import { createRequire } from 'node:module';

/** A fleet and its load. bench/fleet/shape.js has the meaning and the default of each parameter. */
export interface FleetParameters {
  readonly kind?: 'queue' | 'mutex' | 'semaphore' | 'limiter' | 'counter';
  readonly workers?: number;
  readonly concurrency?: number;
  readonly large?: number;
  readonly largeConcurrency?: number;
  readonly joining?: number;
  readonly batch?: number;
  readonly handlerMs?: number;
  readonly nearMs?: number;
  readonly farMs?: number;
  readonly etcdMs?: number;
  readonly maxTxnOps?: number;
  readonly load?: number;
  readonly burst?: number;
  readonly producers?: number;
  readonly queues?: number;
  readonly locks?: number;
  readonly valueBytes?: number;
  readonly nameBytes?: number;
  readonly resultBytes?: number;
  readonly failures?: number;
  readonly groups?: number;
  readonly tenants?: number;
  readonly throttled?: number;
  readonly paused?: number;
  readonly heldJobs?: number;
  readonly throttledLoad?: number;
  readonly stagger?: number;
  readonly groupConcurrency?: number;
  readonly groupRate?: number;
  readonly priorities?: number;
  readonly delayMs?: number;
  readonly rate?: number;
  readonly maxRunning?: number;
  readonly crashed?: number;
  readonly stalled?: number;
  readonly jobs?: number;
  readonly minMs?: number;
  readonly warmUpMs?: number;
  readonly seed?: number;
}

/** bench/fleet/table.js explains the figures. Costs are per job, and a figure that does not apply is NaN. */
export interface FleetFigures {
  readonly started: number;
  readonly idealPerSecond: number;
  readonly perSecond: number;
  readonly percentOfIdeal: number;
  readonly p50Ms: number;
  readonly p99Ms: number;
  readonly roundTrips: number;
  readonly nearPercent: number;
  readonly farPercent: number;
  readonly leastPercent: number;
  readonly unused: number;
  readonly requests: number;
  readonly events: number;
  readonly watches: number;
  readonly cost: number;
  readonly kB: number;
  readonly walked: number;
  readonly faults: number;
}

// Node's loader resolves the benchmark's imports to `dist`.
const load = createRequire(new URL('../../bench/fleet/', import.meta.url));
const { shapeOf } = load('./shape.js') as { shapeOf: (parameters: FleetParameters) => object };
const { measureVirtual, countRevisions } = load('./virtual.js') as {
  measureVirtual: (shape: object, peer: string) => Promise<FleetFigures>;
  countRevisions: (shape: object) => Promise<number>;
};
const { historyShapes, suites } = load('./suites.js') as {
  historyShapes: Record<string, FleetParameters>;
  suites: { start: readonly (FleetParameters & { readonly label: string })[] };
};

/** The shapes of `npm run bench -- fleet start`, by their label. */
export const startShapes: ReadonlyMap<string, FleetParameters> = new Map(
  suites.start.map(({ label, ...shape }) => [label, shape]),
);

/** Runs a shape of `npm run bench -- fleet` in virtual time. The same arguments always return the same figures. */
export function runFleet(parameters: FleetParameters): Promise<FleetFigures> {
  return measureVirtual(shapeOf(parameters), 'conclave');
}

/** Runs a shorter version of a shape of `npm run bench -- history` in virtual time. */
export function revisionsPerJob(name: string): Promise<number> {
  return countRevisions(shapeOf({ ...historyShapes[name], jobs: 100 }));
}
