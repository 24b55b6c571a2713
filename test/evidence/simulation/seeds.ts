import { fork } from 'node:child_process';
import { join } from 'node:path';
import type { SimulatedWorkload } from './simulated-workload.js';
import { type Check, check, output } from './check.js';
import type { Job, Report } from './worker.js';

export interface SeedsOptions {
  readonly workloads: readonly SimulatedWorkload[];
  /** The number of processes, one per core. */
  readonly processes: number;
  readonly firstSeed: number;
  /** The number of consecutive micro runs of a workload before each full run. */
  readonly slice: number;
  /** The CPU time of each process. */
  readonly seconds: number;
  /** The minimum number of micro runs per workload. */
  readonly atLeast: number;
  /** The number of times that each interesting state of a workload must be reached. */
  readonly timesReached: number;
  /** The number of micro runs after which a workload stops trying to reach its states. */
  readonly atMost: number;
  /** The wall-clock limit, which applies if `seconds` or `atLeast` is not reached in time. */
  readonly maxSeconds: number;
}

const worker = join(import.meta.dirname, 'worker.ts');

/** Runs seeds of all workloads on all cores for a while, and reports the results. */
export async function runSeeds(options: SeedsOptions): Promise<Check[]> {
  const { workloads, processes, firstSeed, atLeast, timesReached } = options;
  if (output.isVerbose)
    console.log(
      `seeds from ${firstSeed}, ${options.seconds} s of CPU time in each of ${processes} processes`,
    );
  const jobs = Array.from({ length: processes }, (_, i) => work(options, firstSeed + i));
  const reports = (await Promise.all(jobs)).flat();
  return workloads.flatMap((workload) => {
    const { name, sometimes = [], weight = 1 } = workload;
    const needed = Math.ceil(atLeast / weight);
    const own = reports.filter((report) => report.workload === name);
    const sum = (read: (report: Report) => number): number => own.reduce((all, one) => all + read(one), 0);
    const small = sum(({ tally }) => tally.micro);
    const large = sum(({ tally }) => tally.full);
    const failures = own.flatMap(({ failure }) => failure ?? []);
    for (const { text } of failures) console.log(text);
    const hours = sum(({ tally }) => tally.hours).toFixed(1);
    const totals = `${small} micro and ${large} full seeds, ${hours} virtual hours, ${sum(({ tally }) => tally.faults)} faults`;
    const figures = [totals, ...failures.map(({ summary }) => summary)].join('; ');
    const counts = new Map<string, number>();
    for (const [what, count] of own.flatMap((one) => one.sometimes))
      counts.set(what, (counts.get(what) ?? 0) + count);
    const missing = sometimes.filter((what) => (counts.get(what) ?? 0) < timesReached);
    const reached =
      missing.length === 0
        ? sometimes.map((what) => `${what} ${counts.get(what)}`).join(', ')
        : `reached fewer than ${timesReached} times: ${missing.map((what) => `${what} ${counts.get(what) ?? 0}`).join(', ')}`;
    return [
      check(`${name}: no violation in any seed`, failures.length === 0, figures),
      check(`${name}: at least ${needed} seeds were run`, small + large >= needed),
      ...(timesReached > 0
        ? [check(`${name}: interesting states were reached`, missing.length === 0, reached)]
        : []),
    ];
  });
}

/** Runs seeds in one child process. Rejects if the process exits before it has reported on every workload. */
function work(options: SeedsOptions, first: number): Promise<Report[]> {
  const { workloads, processes, slice, seconds, atLeast, timesReached, atMost, maxSeconds } = options;
  return new Promise((resolve, reject) => {
    const child = fork(worker);
    const reports: Report[] = [];
    child.on('message', (report: Report) => reports.push(report));
    child.on('error', reject);
    // A bug can loop forever without advancing virtual time. The extra time allows for shrinking.
    const limit = setTimeout(() => child.kill('SIGKILL'), (maxSeconds + 300) * 1_000);
    child.on('close', (code, signal) => {
      clearTimeout(limit);
      if (code === 0 && reports.length === workloads.length) resolve(reports);
      else reject(new Error(`a simulation process exited with ${code ?? signal}`));
    });
    const names = workloads.map(({ name }) => name);
    const share = (total: number): number => Math.ceil(total / processes);
    const job: Job = {
      workloads: names,
      first,
      step: processes,
      slice,
      seconds,
      atLeast: share(atLeast),
      timesReached: share(timesReached),
      atMost: share(atMost),
      maxSeconds,
    };
    child.send(job);
  });
}
