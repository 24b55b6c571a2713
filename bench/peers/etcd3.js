// The adapter for the etcd3 npm package. Its lock rejects instead of waiting, so it runs only the uncontended
// scenarios.
import { Etcd3 } from 'etcd3';

export function open(address) {
  const client = new Etcd3({ hosts: address });
  const session = { lock: (name, work) => client.lock(name).do(work) };
  return { openSession: () => session, close: () => client.close() };
}
