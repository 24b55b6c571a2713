import { expect } from 'vitest';
import {
  type Conclave,
  type KeyValue,
  type NameOrPath,
  prefix,
  type Store,
  toText,
} from '../../src/index.js';

/** Makes every client acquire a mutex several times in a row, and checks exclusion and ticket order. */
export async function takeTurns(clients: readonly Conclave[], place: NameOrPath, rounds = 5): Promise<void> {
  let holders = 0;
  let lastToken = 0n;
  await Promise.all(
    clients.map(async (client) => {
      for (let i = 0; i < rounds; i++) {
        await using hold = await client.mutex(place).acquire();
        expect(++holders).toBe(1);
        expect(hold.fencingToken).toBeGreaterThan(lastToken);
        lastToken = hold.fencingToken;
        await client.store.get(hold.key);
        holders--;
      }
    }),
  );
}

export async function handOverKeys(store: Store, namespace = 'conclave'): Promise<KeyValue[]> {
  const { kvs } = await store.get(prefix(`${namespace}/session/`));
  return kvs.filter(({ key }) => toText(key).endsWith('/hand-over'));
}

/** Takes turns until a release has written a hand-over notice. Needs at least three clients. */
export async function untilHandedOver(clients: readonly Conclave[], place: NameOrPath): Promise<void> {
  const { store } = clients[0]!;
  const { revision } = (await store.get('conclave/session/')).header;
  const isNotice = ({ value, modRevision }: KeyValue): boolean =>
    'tickets' in JSON.parse(toText(value)) && modRevision > revision;
  do await takeTurns(clients, place);
  while (!(await handOverKeys(store)).some(isNotice));
}
