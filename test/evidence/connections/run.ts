import { fork } from 'node:child_process';
import { join } from 'node:path';

import { type Check, printCheck } from '../simulation/check.js';
import type { EnduranceTest } from './endurance.js';
import { enduranceTests } from './list.js';

/** Timeouts far above the duration of any scenario. */
const limitMinutes = { long: 90, short: 5 };

const worker = join(import.meta.dirname, 'worker.ts');

/**
 * Runs the connection scenarios, each in its own process.
 *
 * @param named selects the scenarios whose title contains this string
 */
export async function runEnduranceTests(isLong: boolean, named = ''): Promise<readonly Check[]> {
  // Fork all processes up front, because this process may have a lower priority later. In the short run, no
  // scenario needs the machine to itself.
  const rows = (isLong ? enduranceTests : [enduranceTests.flat()]).map((row) =>
    row.filter(({ title }) => title.includes(named)).map(prepare),
  );
  const checks: Check[] = [];
  for (const row of rows) checks.push(...(await Promise.all(row.map((run) => run(isLong)))));
  return checks;
}

/** Forks a process that waits for the message to start its scenario. */
function prepare({ title: name }: EnduranceTest): (isLong: boolean) => Promise<Check> {
  const child = fork(worker, [name], { execArgv: ['--disable-warning=ExperimentalWarning'] });
  const result = new Promise<Check>((resolve) => {
    const fail = (reason: string): void => resolve({ name, state: 'failed', figures: reason });
    child.on('message', (check: Check) => resolve(check));
    child.on('error', (error) => fail(error.message));
    // The `exit` event can precede the last message.
    child.on('close', (code, signal) => fail(`its process exited with ${code ?? signal}`));
  });
  return async (isLong) => {
    const minutes = isLong ? limitMinutes.long : limitMinutes.short;
    const limit = setTimeout(() => child.kill('SIGKILL'), 60_000 * minutes);
    child.send(isLong);
    return printCheck(await result.finally(() => clearTimeout(limit)));
  };
}
