import type { WorkloadContext } from './workload.js';

/** Returns no signal, a signal that has aborted, or one that aborts at about the time that a call takes. */
export function randomSignal(context: WorkloadContext): AbortSignal | undefined {
  const { random } = context;
  const roll = random.next();
  if (roll < 0.7) return undefined;
  if (roll < 0.73) return AbortSignal.abort();
  const controller = new AbortController();
  void context.pause(random.between(0, roll < 0.95 ? 60 : 2_000)).then(() => controller.abort());
  return controller.signal;
}

/**
 * Starts up to `most` calls without awaiting them, some in one tick and some while others are in flight. Then
 * waits for all, and throws the first error that is not an abort.
 */
export async function callConcurrently(
  context: WorkloadContext,
  most: number,
  call: () => Promise<unknown>,
): Promise<void> {
  const { random } = context;
  const errors: unknown[] = [];
  const calls: Promise<unknown>[] = [];
  for (let left = Math.ceil(random.between(0, most)); left > 0; left--) {
    calls.push(call().catch((error: unknown) => errors.push(error)));
    if (random.next() < 0.4) await context.pause(random.between(0, 30));
  }
  await Promise.all(calls);
  for (const error of errors) if (!isAbort(error)) throw error;
}

function isAbort(error: unknown): boolean {
  return error instanceof Error && error.name === 'AbortError';
}
