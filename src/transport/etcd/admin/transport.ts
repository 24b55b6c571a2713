import { UnsupportedError } from '../../../base/errors.js';
import type { AdminCalls, AdminMethod, SnapshotPiece } from '../../../store/admin/admin-calls.js';
import type { AdminTransport, UnaryOptions } from '../../../store/transport.js';
import { AdminConnections, type AdminOptions } from './connections.js';
import { loadEtcd3 } from './etcd3.js';

/**
 * Administers a cluster through the npm package `etcd3`, which is loaded on the first call. Administration
 * uses separate connections. A member can be unresponsive for seconds while it works on its database, and
 * that must not cause the connections of lock holders to be dropped.
 */
export class EtcdAdmin implements AdminTransport {
  readonly admit: AdminTransport['admit'];
  readonly #options: AdminOptions;
  #connections: Promise<AdminConnections> | undefined;

  constructor(options: AdminOptions, admit: AdminTransport['admit']) {
    this.#options = options;
    this.admit = admit;
  }

  async load(): Promise<void> {
    await this.#loaded().catch(() => {});
  }

  async unary<M extends AdminMethod>(
    endpoint: string,
    method: M,
    request: AdminCalls[M]['request'],
    options: UnaryOptions,
  ): Promise<AdminCalls[M]['response']> {
    return (await this.#loaded()).unary(endpoint, method, request, options);
  }

  async *snapshot(endpoint: string, signal: AbortSignal): AsyncGenerator<SnapshotPiece, void, undefined> {
    yield* (await this.#loaded()).snapshot(endpoint, signal);
  }

  async close(): Promise<void> {
    const connections = await this.#connections?.catch(() => undefined); // there are no connections if loading failed
    connections?.close();
  }

  #loaded(): Promise<AdminConnections> {
    this.#connections ??= loadEtcd3().then((etcd3) => new AdminConnections(etcd3, this.#options), notLoaded);
    return this.#connections;
  }
}

/**
 * Explains a failed import. `etcd3` reads files from its package directory, which a single-file bundle does
 * not have.
 */
function notLoaded(error: unknown): never {
  const [why] = String(error).split('\n');
  throw new UnsupportedError(
    `etcd administration requires the npm package etcd3, which failed to load (${why}). If this application is bundled, ` +
      'exclude that package (--external:etcd3) and install it next to the bundle',
    { cause: error },
  );
}
