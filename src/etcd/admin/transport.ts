import { UnsupportedError } from '../../base/errors.js';
import type { AdminCalls, AdminMethod, SnapshotPiece } from '../../store/admin/admin-calls.js';
import type { AdminTransport, UnaryOptions } from '../../store/transport.js';
import { AdminConnections, type AdminOptions } from './connections.js';

/**
 * Administers a cluster through npm `etcd3`, on connections of its own: a member that is busy with its database for
 * seconds has not lost those who hold locks there. What it needs is loaded with the first of its calls.
 */
export class EtcdAdmin implements AdminTransport {
  readonly admit: AdminTransport['admit'];
  readonly #options: AdminOptions;
  #connections: Promise<AdminConnections> | undefined;

  constructor(options: AdminOptions, admit: AdminTransport['admit']) {
    this.#options = options;
    this.admit = admit;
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
    const connections = await this.#connections?.catch(() => undefined); // if it could not be loaded, there is none
    connections?.close();
  }

  #loaded(): Promise<AdminConnections> {
    this.#connections ??= import('./etcd3.js').then(
      (etcd3) => new AdminConnections(etcd3, this.#options),
      notLoaded,
    );
    return this.#connections;
  }
}

/** `etcd3` reads files that lie beside it: in a program bundled into one file there are none. */
function notLoaded(error: unknown): never {
  const [why] = String(error).split('\n');
  throw new UnsupportedError(
    `administering etcd needs npm etcd3, which cannot be loaded (${why}). If this program is a bundle, leave that package ` +
      'out of it (--external:etcd3), and install it beside the bundle',
    { cause: error },
  );
}
