// The baseline: plain writes to etcd over Conclave's connection, without a lock.
import { connect } from 'conclave';

export async function open(address) {
  const conclave = await connect({ endpoints: [address], dialTimeoutMs: 20_000 });
  const { store } = conclave;
  const session = {
    async put(name, work) {
      await store.put(name, 'value');
      await work();
    },
    async putAndRemove(name) {
      await store.put(name, 'value');
      await store.remove(name);
    },
  };
  return { openSession: () => session, close: () => conclave.close() };
}
