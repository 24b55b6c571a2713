import { type Conclave, prefix } from '../../../../src/index.js';
import type { Calls } from '../../../../src/store/transport.js';
import type { World } from '../../../../src/testing/index.js';

export type MessageKind = 'ask' | 'forced';

/** Matches a transaction that sends a release message of this kind to a session. */
export function sendsMessage(kind: MessageKind): (request: Calls['txn']['request']) => boolean {
  return ({ then }) =>
    then.some((op) => op.kind === 'put' && Buffer.from(op.key).toString().includes(`/${kind}/`));
}

/** Returns the keys of all stored release messages of this kind. */
export async function marks(world: World, kind: MessageKind): Promise<string[]> {
  const { kvs } = await world.store.get(prefix('conclave/session/'));
  return kvs.map(({ key }) => Buffer.from(key).toString()).filter((key) => key.includes(`/${kind}/`));
}

/** Creates a holder client and a requester client, both with open sessions. */
export async function two(world: World): Promise<{ holder: Conclave; requester: Conclave }> {
  const holder = await world.client({ holder: 'holder', sessionTtlMs: 60_000 });
  const requester = await world.client({ holder: 'requester', sessionTtlMs: 60_000 });
  for (const client of [holder, requester]) await (await client.mutex('warm-up').acquire()).release();
  return { holder, requester };
}
