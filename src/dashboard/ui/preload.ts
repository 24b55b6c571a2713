import type { Conclave } from '../../index.js';

/**
 * Loads Node's Fetch API, and the `etcd3` package, through which the dashboard reads the status of etcd's members.
 * Loading them blocks the event loop for a few hundred milliseconds, which should happen at startup instead of
 * during the first request. Makes no network call, and never rejects.
 */
export async function preloadModules({ store }: Conclave): Promise<void> {
  new Headers();
  // Any administration call loads the package first. This call is aborted before it can be sent.
  const controller = new AbortController();
  const call = store.maintenance.status({ endpoint: store.endpoint, signal: controller.signal });
  controller.abort();
  await call.catch(() => {});
}
