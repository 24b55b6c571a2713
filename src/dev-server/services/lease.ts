import { whenAborted } from '../../base/cancellation.js';
import type { Engine } from '../../transport/memory/engine.js';
import { bool, bytes, int64, list, Message, nested, text } from '../message.js';
import { type Rpc, stream, unary } from '../rpc.js';
import { EmptyRequest, header, HeaderResponse } from './responses.js';

const LeaseGrantRequest = new Message({ TTL: int64(1), ID: int64(2) });
const LeaseGrantResponse = new Message({ header, ID: int64(2), TTL: int64(3), error: text(4) });

/** The request for both revoking and renewing a lease. */
const LeaseRequest = new Message({ ID: int64(1) });
const LeaseKeepAliveResponse = new Message({ header, ID: int64(2), TTL: int64(3) });

const LeaseTimeToLiveRequest = new Message({ ID: int64(1), keys: bool(2) });
const LeaseTimeToLiveResponse = new Message({
  header,
  ID: int64(2),
  TTL: int64(3),
  grantedTTL: int64(4),
  keys: list(bytes(5)),
});

const LeaseStatus = new Message({ ID: int64(1) });
const LeaseLeasesResponse = new Message({ header, leases: list(nested(2, () => LeaseStatus)) });

export function leaseService(engine: Engine): readonly Rpc[] {
  return [
    unary(
      {
        path: '/etcdserverpb.Lease/LeaseGrant',
        httpPaths: ['/v3/lease/grant'],
        request: LeaseGrantRequest,
        response: LeaseGrantResponse,
      },
      ({ ID, TTL }) => {
        const granted = engine.execute('leaseGrant', { id: ID, ttlSeconds: Number(TTL) });
        return { header: granted.header, ID: granted.id, TTL: BigInt(granted.ttlSeconds) };
      },
    ),
    unary(
      {
        path: '/etcdserverpb.Lease/LeaseRevoke',
        httpPaths: ['/v3/lease/revoke', '/v3/kv/lease/revoke'],
        request: LeaseRequest,
        response: HeaderResponse,
      },
      ({ ID }) => engine.execute('leaseRevoke', { id: ID }),
    ),
    unary(
      {
        path: '/etcdserverpb.Lease/LeaseTimeToLive',
        httpPaths: ['/v3/lease/timetolive', '/v3/kv/lease/timetolive'],
        request: LeaseTimeToLiveRequest,
        response: LeaseTimeToLiveResponse,
      },
      (request) => {
        const lease = engine.execute('leaseTimeToLive', { id: request.ID, keys: request.keys });
        return {
          header: lease.header,
          ID: lease.id,
          TTL: BigInt(lease.ttlSeconds),
          grantedTTL: BigInt(lease.grantedTtlSeconds),
          keys: lease.keys,
        };
      },
    ),
    unary(
      {
        path: '/etcdserverpb.Lease/LeaseLeases',
        httpPaths: ['/v3/lease/leases', '/v3/kv/lease/leases'],
        request: EmptyRequest,
        response: LeaseLeasesResponse,
      },
      () => {
        const { header, leases } = engine.execute('leaseList', {});
        return { header, leases: leases.map((ID) => ({ ID })) };
      },
    ),
    stream(
      {
        path: '/etcdserverpb.Lease/LeaseKeepAlive',
        httpPaths: ['/v3/lease/keepalive'],
        request: LeaseRequest,
        response: LeaseKeepAliveResponse,
      },
      (caller) => {
        let pending = 0;
        let isComplete = false;
        const endWhenDrained = (): void => {
          if (!isComplete || pending > 0) return;
          renewals.close();
          caller.end();
        };
        const renewals = engine.keepAliveStream({
          message: ({ header, lease, ttlSeconds }) => {
            pending--;
            caller.send({ header, ID: lease, TTL: BigInt(ttlSeconds) });
            endWhenDrained();
          },
          ended: (error) => caller.end(error),
        });
        whenAborted(caller.signal, () => renewals.close());
        return {
          message: ({ ID }) => {
            pending++;
            renewals.send({ lease: ID });
          },
          end: () => {
            isComplete = true;
            endWhenDrained();
          },
        };
      },
    ),
  ];
}
