import { inspect } from 'node:util';
import { killCommands } from './exec/command-processes.js';
import { exitStatus } from './failure.js';
import { flushStderr } from './io/stderr.js';

/**
 * Kills the running commands, reports an error that nothing has handled, and exits. Node's own report would block on
 * a stalled stderr.
 */
export async function crash(error: unknown): Promise<never> {
  const killed = killCommands();
  try {
    process.stderr.write(`conclave: unexpected error: ${inspect(error)}\n`);
    await Promise.all([killed, flushStderr()]);
  } finally {
    process.exit(exitStatus.internal);
  }
}
