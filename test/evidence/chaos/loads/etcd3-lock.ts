import { Etcd3, EtcdLockFailedError } from 'etcd3';
import { parseFacts } from '../../history/facts.js';
import { checkRegister } from '../../history/invariants/register.js';
import { lifetimesOf } from '../../history/lifetimes.js';
import { mutex } from '../../history/lock-kinds.js';
import { operationsOf } from '../../history/record.js';
import type { WorkloadContext, Workload } from '../../workload/workload.js';
import type { ClusterContext } from '../loads.js';

const keyPrefix = 'etcd3/';
export const lockKey: string = `${keyPrefix}m`;
export const guardedRegister = 'app/etcd3';
const ttlSeconds = 2;

/**
 * A register protected by the lock of npm `etcd3`, used as that package documents it: writes are not fenced.
 */
export const etcd3Lock: Workload = {
  name: 'etcd3-lock',
  async runRound(context) {
    const client = new Etcd3({ hosts: [...context.conclave.store.endpoints] });
    try {
      await round(context, client);
    } finally {
      client.close();
    }
  },
  check({ entries, changes, lagMs = 0 }) {
    const operations = operationsOf(entries);
    const evidence = {
      kind: mutex,
      ticketPrefix: keyPrefix,
      operations,
      changes,
      lifetimes: lifetimesOf(changes),
      lagMs,
    };
    return checkRegister(evidence, guardedRegister);
  },
};

async function round(context: WorkloadContext, client: Etcd3): Promise<void> {
  const lock = client.lock(lockKey).ttl(ttlSeconds);
  try {
    await lock.acquire();
  } catch (error) {
    if (error instanceof EtcdLockFailedError) return context.pause(100); // another client holds the lock
    throw error;
  }
  const token = Number((await client.getAll().prefix(lockKey).exec()).kvs[0]?.create_revision);
  context.note('granted', lockKey, { token });
  await context.pause(100);
  const n = Number(parseFacts((await client.get(guardedRegister).string()) ?? '{"n":0}')['n']) + 1;
  (context as ClusterContext).probe('use.write');
  const value = JSON.stringify({ token, client: context.name, n });
  await context.call(
    'write',
    lockKey,
    { token },
    () => Promise.resolve(client.put(guardedRegister).value(value).exec()),
    ({ header }) => ({ revision: Number(header.revision) }),
  );
  await lock.release().catch(() => {});
}
