import { fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { type Check, output, tell } from './check.js';

/** Far more than they take: each scenario has a limit of its own. */
const limitMinutes = { long: 150, short: 40 };

const worker = fileURLToPath(new URL('clusters-worker.js', import.meta.url));

/**
 * What real clusters go through, in a process of its own: their connections are not to wait for the simulation.
 *
 * @param isLong all scenarios in full, or those of every change in a tenth of their repetitions
 * @param only the numbers of some @default all
 */
export function playScenarios(isLong: boolean, only: readonly number[] = []): Promise<readonly Check[]> {
  return new Promise((resolve, reject) => {
    const child = fork(worker, [String(isLong), ...only.map(String)], { silent: !output.isVerbose });
    // Printed only after a failure: it has the seed and all violations.
    const log: Buffer[] = [];
    for (const stream of [child.stdout, child.stderr]) stream?.on('data', (chunk: Buffer) => log.push(chunk));
    let checks: readonly Check[] | undefined;
    const minutes = isLong ? limitMinutes.long : limitMinutes.short;
    const limit = setTimeout(() => child.kill('SIGKILL'), 60_000 * minutes);
    child.on('message', (message: readonly Check[]) => (checks = message));
    child.on('error', reject);
    child.on('exit', (code, signal) => {
      clearTimeout(limit);
      if (checks?.some(({ state }) => state === 'failed') ?? true) process.stdout.write(Buffer.concat(log));
      if (checks) resolve(output.isVerbose ? checks : checks.map(tell));
      else reject(new Error(`the process of the scenarios ended with ${code ?? signal}`));
    });
  });
}
