import { fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { type EtcdVersion, nameOf } from '../../support/rig/etcd-version.js';
import { chaosVersion } from '../chaos/rig/version.js';
import { type Check, output, printCheck } from './check.js';

/** Far more than the scenarios need, because each has its own timeout. */
const limitMinutes = { long: 150, short: 40 };

const worker = fileURLToPath(new URL('clusters-worker.js', import.meta.url));

interface ScenariosOptions {
  /** Whether to run all scenarios in full. Otherwise only the standard suite runs, with a tenth of its repetitions. */
  readonly isLong: boolean;
  /** The numbers of the scenarios to run. @default all */
  readonly only?: readonly number[] | undefined;
  /** @default `chaosVersion` */
  readonly version?: EtcdVersion;
}

/** Runs the short scenarios on the oldest and the newest supported etcd. */
export async function runOnOtherVersions(): Promise<readonly Check[]> {
  const checks: Check[] = [];
  for (const version of ['installed', '3.7'] as const)
    for (const check of await runScenarios({ isLong: false, version }))
      checks.push({ ...check, name: `${check.name} (${nameOf(version)})` });
  return checks;
}

/**
 * Runs the scenarios on real clusters. Uses a separate process, so that the simulation does not block their
 * connections.
 */
export function runScenarios({
  isLong,
  only = [],
  version = chaosVersion,
}: ScenariosOptions): Promise<readonly Check[]> {
  return new Promise((resolve, reject) => {
    const child = fork(worker, [String(isLong), ...only.map(String)], {
      silent: !output.isVerbose,
      env: { ...process.env, CHAOS_ETCD: version },
    });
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
