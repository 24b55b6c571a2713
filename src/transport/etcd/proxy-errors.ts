import { fromProxy } from '../../store/request/outcome.js';
import { TransportError } from '../../store/transport.js';

/** Matches the errors of etcd and its gRPC server, and of a server that implements only part of etcd's API. */
const fromServer =
  /etcdserver: |^grpc: |^context |^conclave dev |^unknown method |unsupported|not support|\bkine\b/;

/**
 * Turns the error responses of a reverse proxy into an outage. A proxy without a backend may respond with any
 * status, such as 404 or `unimplemented`, which would otherwise be a final rejection. The outcome of the request
 * is unknown, because the proxy may have forwarded it before.
 */
export class ProxyErrors {
  /**
   * Until etcd has responded, errors keep their status, so that a wrong URL fails immediately. Any endpoint
   * counts, because a client may first use the others during an outage.
   */
  hasReachedEtcd = false;

  /** @param response describes a response that etcd cannot have sent */
  outage(response: string): TransportError | undefined {
    return this.hasReachedEtcd ? new TransportError('unavailable', `${fromProxy} ${response}`) : undefined;
  }

  /** Returns the error to report for a gRPC status. */
  classify(error: TransportError): TransportError {
    const { status, detail } = error;
    // etcd sends arbitrary text with these two statuses, and they already count as an outage.
    if (status === 'unknown' || status === 'internal' || fromServer.test(detail)) return error;
    return this.outage(`gRPC status ${status}${detail && `: ${detail}`}`) ?? error;
  }
}
