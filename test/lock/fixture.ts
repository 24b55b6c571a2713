import { once } from 'node:events';
import { expect } from 'vitest';

import { systemRuntime } from '../../src/base/runtime.js';
import { Conclave } from '../../src/client/conclave.js';
import type { ConclaveOptions } from '../../src/client/conclave.js';
import { EtcdTransport } from '../../src/transport/etcd/transport.js';
import type { Mutex, MutexState } from '../../src/lock/mutex.js';
import { eventually } from '../support/eventually.js';
import { guardMs } from '../support/rig/timeouts.js';
import { RecordingTransport } from '../support/rig/recording-transport.js';

export { figure } from '../support/rig/figure.js';
export { guardMs };

/** A Conclave on etcd whose traffic is recorded. */
export interface Recorded extends AsyncDisposable {
  readonly conclave: Conclave;
  readonly transport: RecordingTransport;
}

export function recorded(endpoints: readonly string[], options: ConclaveOptions = {}): Recorded {
  const transport = new RecordingTransport(
    new EtcdTransport({ endpoints, runtime: systemRuntime, dialTimeoutMs: options.dialTimeoutMs ?? 5_000 }),
  );
  const conclave = Conclave.over(transport, { ...options, runtime: options.runtime ?? systemRuntime });
  return { conclave, transport, [Symbol.asyncDispose]: () => conclave.close() };
}

/** Resolves with the state of the mutex once it has this many waiters. */
export async function untilWaiting(mutex: Mutex, waiters: number): Promise<MutexState> {
  return eventually(async () => {
    const state = await mutex.inspect();
    expect(state.waiters).toHaveLength(waiters);
    return state;
  }, guardMs);
}

/** The result of a settled promise. */
export type Outcome<T> =
  | { readonly value: T; readonly error?: undefined }
  | { readonly value?: undefined; readonly error: unknown };

export async function outcome<T>(promise: Promise<T>): Promise<Outcome<T>> {
  return promise.then(
    (value) => ({ value }),
    (error: unknown) => ({ error }),
  );
}

/** Resolves when the signal has aborted. */
export async function aborted(signal: AbortSignal): Promise<void> {
  if (!signal.aborted) await once(signal, 'abort', { signal: AbortSignal.timeout(guardMs) });
}
