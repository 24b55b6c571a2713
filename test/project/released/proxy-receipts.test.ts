import { expect, it } from 'vitest';
import { atomically, Conclave, prefix, toText, type Transaction } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { libraryOf } from '../../evidence/simulation/released.js';
import { resendWrites } from '../../support/resending-proxy.js';
import { releases } from './released.js';

const increment = async (txn: Transaction): Promise<void> =>
  txn.put('n', String(Number((await txn.getText('n')) ?? 0) + 1));

it.each(releases)(
  '$commit works beside receipts that have no session, and leaves them alone',
  async ({ commit }) => {
    await using world = await World.open({ trace: false });
    world.allowKeys('n');
    const [ours, theirs] = [world.peer(), world.peer()];
    resendWrites(ours.transport);
    await using current = Conclave.over(ours.transport, { runtime: ours.runtime });
    const released = libraryOf(commit).open(theirs.transport, { runtime: theirs.runtime });

    await world.run(Promise.all([atomically(current.store, increment), released.atomically(increment)]));
    await world.advance(60_000);
    await world.run(released.close());

    expect(toText((await world.store.get('n')).kvs[0]!.value)).toBe('2');
    expect((await world.store.get(prefix('conclave/did/'))).count).toBe(1);
    await world.advance(61_000);
  },
);
