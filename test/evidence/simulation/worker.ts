/** A child process of `npm run simulate` that runs its share of the seeds until its time is up. */
import { Batch, type Tally } from './batch.js';
import type { Failure } from './failure.js';
import { forbidNondeterminism } from './guard.js';
import { simulatedWorkloadNamed } from './workloads.js';

/** The task of the process, which is the only message that it receives. */
export interface Job {
  readonly workloads: readonly string[];
  /** The first seed. The process runs every `step`-th seed from there. */
  readonly first: number;
  readonly step: number;
  /** The number of consecutive micro runs of a workload before each full run. */
  readonly slice: number;
  /** The minimum CPU time to use. */
  readonly seconds: number;
  /** The minimum number of micro runs per workload. */
  readonly atLeast: number;
  /** The number of times that each interesting state of a workload must be reached. */
  readonly timesReached: number;
  /** The number of micro runs after which a workload stops trying to reach its states. */
  readonly atMost: number;
  /** The wall-clock limit, which overrides all minimums. */
  readonly maxSeconds: number;
}

/** The final report for one workload. */
export interface Report {
  readonly workload: string;
  readonly tally: Tally;
  readonly failure: Failure | undefined;
  readonly sometimes: readonly (readonly [string, number])[];
}

process.once('message', (job: Job) => void work(job));
// The parent is gone.
process.once('disconnect', () => process.exit(1));

async function work(job: Job): Promise<void> {
  const { workloads, first, step, slice, seconds, maxSeconds } = job;
  const now = performance.now.bind(performance);
  const end = now() + 1_000 * maxSeconds;
  const used = (): number => {
    const { user, system } = process.cpuUsage();
    return (user + system) / 1_000_000;
  };
  Error.stackTraceLimit = 3; // capturing stacks costs a tenth of the time
  forbidNondeterminism();
  const batches = workloads.map((name) => new Batch(simulatedWorkloadNamed(name)));
  const unfinished = (): Batch[] => batches.filter((batch) => used() < seconds || needsMore(batch, job));
  for (let seed = first; unfinished().length > 0 && now() < end; seed += slice * step) {
    for (const batch of unfinished()) {
      if (batch.failure) continue;
      const { weight = 1 } = batch.workload;
      for (let i = 0; i < slice / weight && now() < end; i++) await batch.runSeed(seed + i * step, 'micro');
      if (now() < end) await batch.runSeed(seed, 'full');
      announceFailure(batch);
    }
  }
  for (const { workload, tally, failure, sometimes } of batches) {
    const report: Report = { workload: workload.name, tally, failure, sometimes: [...sometimes.counts] };
    // Disconnecting discards what the pipe has not accepted yet.
    await new Promise((resolve) => process.send?.(report, resolve));
  }
  process.removeAllListeners('disconnect');
  process.disconnect!();
}

/** Prints a failed seed immediately, because the reports may be an hour away. */
function announceFailure({ workload, failure }: Batch): void {
  if (failure) console.log(`${workload.name}: ${failure.summary}`);
}

/** Returns whether a batch needs more seeds. It continues beyond the minimum to reach its rare states. */
function needsMore({ failure, tally, sometimes, workload }: Batch, job: Job): boolean {
  const { weight = 1, sometimes: states = [] } = workload;
  const hasReachedAll = states.every((state) => (sometimes.counts.get(state) ?? 0) >= job.timesReached);
  return failure === undefined && tally.micro * weight < (hasReachedAll ? job.atLeast : job.atMost);
}
