import { TransportError } from '../../store/transport.js';
import { type Health, HealthCheckResponse_ServingStatus as Status } from '../etcd-api.js';
import type { Service } from '../rpc.js';

/**
 * The gRPC health service. As in etcd, it reports only on the whole server, which has the empty service name.
 */
export const healthService: Service<Health> = {
  check: ({ service }) => {
    if (service === '') return { status: Status.SERVING };
    throw new TransportError('not-found', 'unknown service');
  },
  watch: (caller) => ({
    message: ({ service }) =>
      caller.send({ status: service === '' ? Status.SERVING : Status.SERVICE_UNKNOWN }),
    // The stream stays open until the client disconnects or the server closes.
    end: () => {},
  }),
};
