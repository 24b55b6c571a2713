import { systemRuntime } from '../../../../src/base/runtime.js';
import type { EtcdTransportOptions } from '../../../../src/transport/etcd/options.js';
import { EtcdTransport } from '../../../../src/transport/etcd/transport.js';
import { Store } from '../../../../src/store/store.js';

/** Creates a separate `Store` that is closed at the end of the block. */
export function storeOn(
  endpoints: readonly string[],
  options: Partial<EtcdTransportOptions> = {},
): Store & AsyncDisposable {
  const transport = new EtcdTransport({
    endpoints,
    runtime: systemRuntime,
    dialTimeoutMs: 5_000,
    ...options,
  });
  const store = new Store(transport, { runtime: systemRuntime, timeoutMs: 15_000 });
  return Object.assign(store, { [Symbol.asyncDispose]: () => store.close() });
}
