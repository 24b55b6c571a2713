import { connect } from '../../src/index.js';
import type { Operator } from './operator.js';

/** Enqueues and completes large jobs as the service's user, a few at a time, until etcd raises its alarm. */
export async function fillWithJobHistory(operator: Operator): Promise<void> {
  const read = (variable: string): Promise<string> => operator.run(`cat "$CONCLAVE_${variable}_FILE"`);
  await using conclave = await connect({
    endpoints: await operator.run('printenv CONCLAVE_ENDPOINTS'),
    namespace: 'shipping',
    username: 'billing',
    password: await read('PASSWORD'),
    tls: { ca: await read('CA'), cert: await read('CERT'), key: await read('KEY') },
  });
  const labels = conclave.queue('labels');
  const runJob = async (): Promise<void> => {
    await labels.enqueue('x'.repeat(20_000));
    await (await labels.receive({ timeoutMs: 2_000 })).ack();
  };
  while ((await conclave.store.maintenance.alarms()).alarms.length === 0)
    await Promise.allSettled(Array.from({ length: 20 }, runJob));
  await labels.clear(); // The last jobs could not be claimed, and this queue has no worker.
}
