import { type Runtime, systemRuntime } from '../../src/base/runtime.js';
import { Conclave } from '../../src/client/conclave.js';
import type { Method } from '../../src/store/transport.js';
import type { Backend } from '../store/contract.js';
import { RecordingTransport } from '../support/rig/recording-transport.js';

export interface CountedClient {
  readonly conclave: Conclave;
  readonly transport: RecordingTransport;
}

/** Background timers never fire, so watch heartbeats and periodic reads cannot change a count, however slowly a test runs. */
const quietRuntime = (delayFactor: number): Runtime => ({
  ...systemRuntime,
  setTimer: (delayMs, callback, options) =>
    options?.background
      ? { cancel: () => {} }
      : systemRuntime.setTimer(delayFactor * delayMs, callback, options),
});

/**
 * Opens a client that sends only the requests that its calls cause. Its lease is never renewed.
 *
 * @param options `delayFactor` multiplies the delay of every foreground timer
 */
export function countedClient(
  backend: Backend,
  { delayFactor = 1 }: { readonly delayFactor?: number } = {},
): CountedClient {
  const runtime = quietRuntime(delayFactor);
  const transport = new RecordingTransport(backend.transport());
  return { conclave: Conclave.over(transport, { runtime, sessionTtlMs: 600_000 }), transport };
}

/** Returns the requests that `client` sends while `work` runs. */
export async function requests(
  { transport }: CountedClient,
  work: () => Promise<unknown>,
): Promise<Method[]> {
  const before = transport.calls.length;
  await work();
  return transport.calls.slice(before);
}
