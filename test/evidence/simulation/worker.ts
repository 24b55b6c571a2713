/** A child process of `npm run simulate` that runs its share of the seeds until its time is up. */
import { Batch, type Tally } from './batch.js';
import type { Failure } from './failure.js';
import { forbidRealTimeAndChance } from './guard.js';
import { workloadNamed } from './workloads.js';

/** The task of the process, which is the only message that it receives. */
export interface Job {
  readonly workloads: readonly string[];
  /** The first seed. The process runs every `step`-th seed from there. */
  readonly first: number;
  readonly step: number;
  /** The minimum CPU time to use. */
  readonly seconds: number;
  /** The minimum number of micro runs per workload. See `needsMore`. */
  readonly atLeast: number;
  /** The wall-clock limit, which overrides both minimums. */
  readonly maxSeconds: number;
}

/** The final report for one workload. */
export interface Report {
  readonly workload: string;
  readonly tally: Tally;
  readonly failure: Failure | undefined;
  readonly sometimes: readonly (readonly [string, number])[];
}

/** The number of consecutive micro runs of a workload before each full run. */
const slice = 100;

process.once('message', (job: Job) => void work(job));
// The parent is gone.
process.once('disconnect', () => process.exit(1));

async function work({ workloads, first, step, seconds, atLeast, maxSeconds }: Job): Promise<void> {
  const now = performance.now.bind(performance);
  const end = now() + 1_000 * maxSeconds;
  const used = (): number => {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1_000_000;
  };
  Error.stackTraceLimit = 3; // capturing stacks costs a tenth of the time
  forbidRealTimeAndChance();
  const batches = workloads.map((name) => new Batch(workloadNamed(name)));
  const unfinished = (): Batch[] => batches.filter((batch) => used() < seconds || needsMore(batch, atLeast));
  for (let seed = first; unfinished().length > 0 && now() < end; seed += slice * step) {
    for (const batch of unfinished()) {
      const { weight = 1 } = batch.workload;
      for (let i = 0; i < slice / weight && now() < end; i++) await batch.play(seed + i * step, 'micro');
      if (now() < end) await batch.play(seed, 'full');
    }
  }
  for (const { workload, tally, failure, sometimes } of batches) {
    const report: Report = { workload: workload.name, tally, failure, sometimes: [...sometimes.counts] };
    process.send?.(report);
  }
  process.removeAllListeners('disconnect');
  process.disconnect();
}

/** Returns whether a batch needs more seeds. It runs up to three times the minimum to reach its rare states. */
function needsMore({ failure, tally, sometimes, workload }: Batch, atLeast: number): boolean {
  const { weight = 1, sometimes: states = [] } = workload;
  const hasReachedAll = states.every((state) => sometimes.counts.has(state));
  return failure === undefined && tally.micro * weight < (hasReachedAll ? atLeast : 3 * atLeast);
}
