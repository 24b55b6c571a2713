import { once } from 'node:events';
import { connect, type IncomingHttpHeaders } from 'node:http2';

import type { Certificates } from './certificates.js';

/** A gRPC message: its five-byte prefix, then a RangeRequest for the key `health`. */
const rangeRequest = Buffer.concat([Buffer.from([0, 0, 0, 0, 8, 0x0a, 6]), Buffer.from('health')]);
/** OK, or an auth error: etcd checks permissions only after it has confirmed its leader. */
const servingStatuses: readonly unknown[] = ['0', '3', '7', '16'];
const timeoutMs = 2_000;

/**
 * Performs a linearizable read, as `etcdctl endpoint health` does. It starts no process, so polling it takes no CPU from a
 * member that is starting, and it does not depend on the library under test.
 *
 * @throws unless the member serves the read
 */
export async function checkServing(endpoint: string, certificates?: Certificates): Promise<void> {
  const tls = certificates && {
    ca: certificates.authority.cert,
    cert: certificates.client.cert,
    key: certificates.client.key,
  };
  const session = connect(endpoint, tls);
  session.on('error', () => {}); // the request fails with the same error
  try {
    const request = session.request({
      ':method': 'POST',
      ':path': '/etcdserverpb.KV/Range',
      'content-type': 'application/grpc',
      te: 'trailers',
      hasleader: 'true', // fail immediately while there is no leader
    });
    let last: IncomingHttpHeaders = {};
    const keep = (headers: IncomingHttpHeaders): void => void (last = headers);
    request.on('response', keep).on('trailers', keep);
    request.on('error', () => {}); // an error may also arrive after the timeout
    request.end(rangeRequest).resume();
    await once(request, 'close', { signal: AbortSignal.timeout(timeoutMs) });
    if (!servingStatuses.includes(last['grpc-status']))
      throw new Error(`${endpoint} does not serve: ${String(last['grpc-message'])}`);
  } finally {
    session.destroy();
  }
}
