/** A child process of `npm run search`. It responds to each `Trial` with its violations, and does not shrink them. */
import { setImmediate } from 'node:timers/promises';
import { inspect } from 'node:util';
import type { Violation } from '../history/record.js';
import { forbidNondeterminism } from '../simulation/guard.js';
import { drawFor } from '../simulation/plan.js';
import { run } from '../simulation/run.js';
import type { Trial } from '../simulation/trial.js';
import { simulatedWorkloadNamed } from '../simulation/workloads.js';
import type { Response } from './process-runner.js';

/** A failed run may leave its World open, so a process that has grown to this size is replaced. */
const maxRssBytes = 2 ** 30;
let usageAtStart = process.cpuUsage();

Error.stackTraceLimit = 3; // capturing stacks costs a tenth of the time
forbidNondeterminism();
process.on('message', (trial: Trial) => void runTrial(trial).catch(onCrash));
process.on('uncaughtException', onCrash);
// The parent is gone.
process.once('disconnect', () => process.exit(1));

async function runTrial({ workload: name, size, seed }: Trial): Promise<void> {
  usageAtStart = process.cpuUsage();
  const workload = simulatedWorkloadNamed(name);
  const { violations } = await run(drawFor(workload, size, seed), workload, { trace: false });
  await setImmediate(); // a last unhandled rejection must not be blamed on the next trial
  respond(violations, { isReusable: process.memoryUsage.rss() < maxRssBytes });
}

function onCrash(error: unknown): void {
  respond([{ rule: 'crash', what: inspect(error) }], { isReusable: false });
}

function respond(violations: readonly Violation[], { isReusable }: Pick<Response, 'isReusable'>): void {
  const { user, system } = process.cpuUsage(usageAtStart);
  const response: Response = { violations, cpuMs: Math.round((user + system) / 1_000), isReusable };
  process.send?.(response);
}
