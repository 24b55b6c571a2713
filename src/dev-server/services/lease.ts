import { whenAborted } from '../../base/cancellation.js';
import type { Engine } from '../../transport/memory/engine.js';
import type { Lease } from '../etcd-api.js';
import type { Service } from '../rpc.js';

export function leaseService(engine: Engine): Service<Lease> {
  return {
    leaseGrant: ({ ID, TTL }) => {
      const granted = engine.execute('leaseGrant', { id: ID, ttlSeconds: Number(TTL) });
      return { header: granted.header, ID: granted.id, TTL: BigInt(granted.ttlSeconds) };
    },
    leaseRevoke: ({ ID }) => engine.execute('leaseRevoke', { id: ID }),
    leaseTimeToLive: ({ ID, keys }) => {
      const lease = engine.execute('leaseTimeToLive', { id: ID, keys });
      return {
        header: lease.header,
        ID: lease.id,
        TTL: BigInt(lease.ttlSeconds),
        grantedTTL: BigInt(lease.grantedTtlSeconds),
        keys: [...lease.keys],
      };
    },
    leaseLeases: () => {
      const { header, leases } = engine.execute('leaseList', {});
      return { header, leases: leases.map((ID) => ({ ID })) };
    },
    leaseKeepAlive: (caller) => {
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
  };
}
