import { fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { type Check, output, printCheck } from './check.js';

/** Far more than the scenarios need, because each has its own timeout. */
const limitMinutes = { long: 150, short: 40 };

const worker = fileURLToPath(new URL('clusters-worker.js', import.meta.url));

/**
 * Runs the scenarios on real clusters. Uses a separate process, so that the simulation does not block their
 * connections.
 *
 * @param isLong whether to run all scenarios in full. Otherwise only the scenarios that run in `verify`
 *   are included, with a tenth of their repetitions
 * @param only the numbers of the scenarios to run @default all
 */
export function runScenarios(isLong: boolean, only: readonly number[] = []): Promise<readonly Check[]> {
  return new Promise((resolve, reject) => {
    const child = fork(worker, [String(isLong), ...only.map(String)], { silent: !output.isVerbose });
    // The log has the seed and all violations. It is printed only after a failure.
    const log: Buffer[] = [];
    for (const stream of [child.stdout, child.stderr]) stream?.on('data', (chunk: Buffer) => log.push(chunk));
    let checks: readonly Check[] | undefined;
    const minutes = isLong ? limitMinutes.long : limitMinutes.short;
    const limit = setTimeout(() => child.kill('SIGKILL'), 60_000 * minutes);
    child.on('message', (message: readonly Check[]) => (checks = message));
    child.on('error', reject);
    const finish = (): void => {
      clearTimeout(limit);
      if (checks?.some(({ state }) => state === 'failed') ?? true) process.stdout.write(Buffer.concat(log));
      if (checks) resolve(output.isVerbose ? checks : checks.map(printCheck));
      else reject(new Error(`the scenario process exited with ${child.exitCode ?? child.signalCode}`));
    };
    // The `exit` event can precede the last message, and `close` would wait for descendants that share the pipes.
    child.on('exit', () => {
      if (child.connected) child.once('disconnect', finish);
      else finish();
    });
  });
}
