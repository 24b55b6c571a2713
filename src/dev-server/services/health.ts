import { TransportError } from '../../store/transport.js';
import { Message, text, enumField } from '../message.js';
import { type Rpc, stream, unary } from '../rpc.js';

const HealthCheckRequest = new Message({ service: text(1) });
const HealthCheckResponse = new Message({
  status: enumField(1, ['UNKNOWN', 'SERVING', 'NOT_SERVING', 'SERVICE_UNKNOWN']),
});

const messages = { httpPaths: [], request: HealthCheckRequest, response: HealthCheckResponse };

/**
 * The gRPC health service. As in etcd, it reports only on the whole server, which has the empty service name.
 */
export const healthService: readonly Rpc[] = [
  unary({ ...messages, path: '/grpc.health.v1.Health/Check' }, ({ service }) => {
    if (service === '') return { status: 'SERVING' as const };
    throw new TransportError('not-found', 'unknown service');
  }),
  stream({ ...messages, path: '/grpc.health.v1.Health/Watch' }, (caller) => ({
    message: ({ service }) => caller.send({ status: service === '' ? 'SERVING' : 'SERVICE_UNKNOWN' }),
    // The stream stays open until the client disconnects or the server closes.
    end: () => {},
  })),
];
