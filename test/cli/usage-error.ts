import type { Command } from '../../src/cli/command.js';
import { Failure } from '../../src/cli/failure.js';

/** Returns the usage error message with which `command` rejects `args`. */
export async function usageErrorOf(command: Command, args: readonly string[]): Promise<string> {
  return usageMessageOf(() => command.prepare(args));
}

export async function usageMessageOf(parse: () => unknown): Promise<string> {
  try {
    await parse();
  } catch (error) {
    if (error instanceof Failure && error.status === 64) return error.message;
    throw error;
  }
  throw new Error('it was understood');
}
