import { fork } from 'node:child_process';
import { join } from 'node:path';
import type { EtcdVersion } from '../../support/rig/etcd-version.js';
import { chaosVersion } from '../chaos/rig/version.js';
import { type Check, output, printCheck } from './check.js';

/** Far more than the scenarios need, because each has its own timeout. */
const limitMinutes = { long: 150, short: 40 };

const worker = join(import.meta.dirname, 'clusters-worker.ts');

/** `standard` is that suite and `all` is both suites, with a tenth of the repetitions. `full` is both in full. */
export type Extent = 'standard' | 'all' | 'full';

interface ScenariosOptions {
  readonly extent: Extent;
  /** The numbers of the scenarios to run. @default all */
  readonly only?: readonly number[] | undefined;
  /** @default `chaosVersion` */
  readonly version?: EtcdVersion;
}

/** Runs the scenarios on the installed etcd, which is 3.4 on Debian, and on the newest. */
export async function runOnOtherVersions(extent: Extent): Promise<readonly Check[]> {
  const checks: Check[] = [];
  for (const version of ['installed', '3.7'] as const)
    checks.push(...(await runScenarios({ extent, version })));
  return checks;
}

/**
 * Runs the scenarios on real clusters. Uses a separate process, so that the simulation does not block their
 * connections.
 */
export function runScenarios({
  extent,
  only = [],
  version = chaosVersion,
}: ScenariosOptions): Promise<readonly Check[]> {
  return new Promise((resolve, reject) => {
    const child = fork(worker, [extent, ...only.map(String)], {
      silent: !output.isVerbose,
      env: { ...process.env, CHAOS_ETCD: version },
    });
    // The log has the seed and all violations. It is printed only after a failure.
    const log: Buffer[] = [];
    for (const stream of [child.stdout, child.stderr]) stream?.on('data', (chunk: Buffer) => log.push(chunk));
    let checks: readonly Check[] | undefined;
    const minutes = extent === 'full' ? limitMinutes.long : limitMinutes.short;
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
