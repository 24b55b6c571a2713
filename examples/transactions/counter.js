// Four clients increment one key concurrently, in three ways:
//
// 1. A plain read followed by a write loses most of the updates.
// 2. `atomically` retries on a conflict, so it loses none.
// 3. A counter loses none either, and batches concurrent increments.
//
//   node examples/transactions/counter.js
//
// Uses the etcd at CONCLAVE_ENDPOINTS, or the in-memory engine if that variable is not set.
import { atomically, connect, toText } from 'conclave';

const target = process.env.CONCLAVE_ENDPOINTS ?? 'memory:visits';
const clients = await Promise.all([1, 2, 3, 4].map(() => connect(target)));
const [{ store, namespace }] = clients;
const naiveKey = `${namespace}/app:visits/naive`;
const atomicKey = `${namespace}/app:visits/atomic`;
const visitsEach = 25;

/** @param {(client: import('conclave').Conclave) => Promise<unknown>} visit */
const onAllClients = (visit) =>
  Promise.all(
    clients.map(async (client) => {
      for (let i = 0; i < visitsEach; i++) await visit(client);
    }),
  );

const read = async (key) => {
  const [kv] = (await store.get(key)).kvs;
  return kv ? toText(kv.value) : '0';
};

await onAllClients(async (client) => {
  const [kv] = (await client.store.get(naiveKey)).kvs;
  await client.store.put(naiveKey, String(Number(kv ? toText(kv.value) : 0) + 1));
});
const naive = Number(await read(naiveKey));
console.log(`read, then write:  ${naive < 100 ? 'some updates were lost' : '100, by luck'}`);

let runs = 0;
await onAllClients((client) =>
  atomically(client.store, async (txn) => {
    runs++;
    const visits = Number((await txn.getText(atomicKey)) ?? 0);
    txn.put(atomicKey, String(visits + 1));
  }),
);
console.log(`atomically:        ${await read(atomicKey)}${runs > 100 ? ', after retrying conflicts' : ''}`);

await onAllClients((client) => client.counter('visits').add());
console.log(`counter:           ${(await clients[0].counter('visits').get()).value}`);

await store.remove(naiveKey);
await store.remove(atomicKey);
await clients[0].counter('visits').set(0);
await Promise.all(clients.map((client) => client.close()));
