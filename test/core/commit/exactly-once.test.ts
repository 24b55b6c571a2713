import { describe, expect, it } from 'vitest';
import { compare, get, prefix, put } from '../../../src/index.js';
import { ClientContext } from '../../../src/core/context/client-context.js';
import {
  commitExactlyOnceAcrossSessions,
  type ExactlyOnceParts,
} from '../../../src/core/commit/exactly-once.js';
import type { Session } from '../../../src/core/session/session.js';
import { Store } from '../../../src/store/store.js';
import { type Peer, type RequestTo, World } from '../../../src/testing/index.js';
import { networkFaults, fullAfter, isBump, watched } from '../../lock/wait-queues.js';
import { outcome } from '../../lock/observe.js';

/**
 * A request times out after 4 s. The session is lost after 9.6 s without a renewal, and its lease expires 2.4
 * s later.
 */
const ttlMs = 12_000;

interface Harness extends AsyncDisposable {
  readonly peer: Peer;
  readonly context: ClientContext;
  readonly session: Session;
}

async function harness(world: World): Promise<Harness> {
  const peer = world.peer();
  const { runtime, name } = peer;
  const holder = { name, host: name, pid: 1, ns: 'conclave' };
  const store = new Store(peer.transport, { runtime });
  const context = new ClientContext(store, { runtime, namespace: 'conclave', ttlMs, holder });
  const session = await context.session();
  return {
    peer,
    context,
    session,
    async [Symbol.asyncDispose]() {
      world.heal(peer);
      await world.run(context.close());
      await store.close();
    },
  };
}

const never = new AbortController().signal;
const mark: ExactlyOnceParts = { if: [], then: [put('mark', 'x')] };
/** Matches a transaction that writes a receipt and at least one other key. */
const isWork = ({ then }: RequestTo<'txn'>): boolean =>
  then.length > 1 && then.every((op) => op.kind === 'put');

/** Returns how many times the transaction was applied. */
async function times(world: World): Promise<number> {
  const [kv] = (await world.store.get('mark')).kvs;
  return Number(kv?.version ?? 0n);
}

async function revisionOf(world: World, key: string): Promise<bigint | undefined> {
  return (await world.store.get(key)).kvs[0]?.modRevision;
}

/** Writes unrelated keys, so that the end of a session has to be found among many revisions. */
async function others(world: World, count = 20): Promise<void> {
  for (let i = 0; i < count; i++) await world.store.put('other', String(i));
}

/** Asserts that the transaction was applied once, and that no request still in flight applies it again. */
async function expectOnce(world: World): Promise<void> {
  expect(await times(world)).toBe(1);
  await world.advance(40_000);
  expect(await times(world)).toBe(1);
}

describe('an exactly-once transaction', () => {
  it('returns the responses of its operations and its revision', async () => {
    await using world = await World.open();
    await using at = await harness(world);
    const parts = { if: [], then: [put('mark', 'x', { prevKv: true }), get('mark')] };

    const result = await commitExactlyOnceAcrossSessions(at.context, parts, never);

    expect(result).toMatchObject({ isDone: true, revision: await revisionOf(world, 'mark') });
    expect(result.responses).toMatchObject([{ kind: 'put' }, { kind: 'get', count: 1 }]);
  });

  it('is applied although an operator deleted the previous receipt', async () => {
    await using world = await World.open();
    await using at = await harness(world);
    await commitExactlyOnceAcrossSessions(at.context, { if: [], then: [put('other', 'x')] }, never);
    await world.store.remove(prefix('conclave/did/'));

    const result = await world.run(commitExactlyOnceAcrossSessions(at.context, mark, never));

    expect(result.isDone).toBe(true);
    await expectOnce(world);
  });

  it('is not repeated if its response is lost and its receipt is deleted', async () => {
    await using world = await World.open();
    await using at = await harness(world);
    await commitExactlyOnceAcrossSessions(at.context, { if: [], then: [put('other', 'x')] }, never);
    world.dropReply(at.peer, { method: 'txn', where: isWork, isSilent: true });
    const committing = outcome(commitExactlyOnceAcrossSessions(at.context, mark, never));
    await world.settle();

    await world.store.remove(prefix('conclave/did/'));

    expect(await world.run(committing)).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    await expectOnce(world);
  });

  it('is not applied if its comparisons fail, and returns the responses of the else branch', async () => {
    await using world = await World.open();
    await using at = await harness(world);
    await world.store.put('mark', 'there');
    const parts = { if: [compare.createRevision('mark', '=', 0n)], then: mark.then, else: [get('mark')] };

    const result = await commitExactlyOnceAcrossSessions(at.context, parts, never);

    expect(result).toMatchObject({ isDone: false, revision: world.revision });
    expect(result.responses).toMatchObject([{ kind: 'get', kvs: [{ modRevision: world.revision }] }]);
    await expectOnce(world);
  });

  it.each(networkFaults)('%s is applied once', async (_, inject) => {
    await using world = await World.open();
    await using at = await harness(world);
    const fault = inject(world, at.peer, { method: 'txn', where: isWork });

    const result = await world.run(commitExactlyOnceAcrossSessions(at.context, mark, never));

    expect(fault.hasFired).toBe(true);
    expect(result).toMatchObject({ isDone: true, revision: await revisionOf(world, 'mark') });
    await expectOnce(world);
  });
});

it('a transaction that crosses the quota is reported as applied, although etcd responds with NOSPACE', async () => {
  await using world = await World.open();
  await using at = await harness(world);
  fullAfter(world, isWork);

  const result = await commitExactlyOnceAcrossSessions(at.context, mark, never);

  expect(result).toMatchObject({ isDone: true, revision: await revisionOf(world, 'mark') });
  await expectOnce(world);
});

/** Simulates a proxy that resends a request while the client is still waiting for the first response. */
describe('a transaction that the network duplicates', () => {
  const make: ExactlyOnceParts = { if: [compare.createRevision('mark', '=', 0n)], then: mark.then };

  it('is applied in the next epoch if it arrives after the fence of another transaction', async () => {
    await using world = await World.open();
    await using at = await harness(world);
    const { key, leaseId } = at.session;
    world.latency(at.peer, { requestMs: 300 });
    const slow = commitExactlyOnceAcrossSessions(at.context, mark, never);
    await world.advance(100); // in flight
    await world.store.put(key, 'bumped', { lease: leaseId });

    expect(await world.run(slow)).toMatchObject({ isDone: true });
    await expectOnce(world);
  });

  // guarantees.md: recipe-queue-once
  it('is applied once, even if it is undone before the duplicate arrives', async () => {
    await using world = await World.open();
    await using at = await harness(world);
    await commitExactlyOnceAcrossSessions(at.context, { if: [], then: [put('other', 'x')] }, never); // leaves a receipt under the key
    world.repeatRequest(at.peer, { method: 'txn', where: isWork, ms: 1_000, isSilent: true });
    const committing = commitExactlyOnceAcrossSessions(at.context, make, never);
    await world.settle();
    const done = await revisionOf(world, 'mark');
    await world.store.remove('mark');

    const result = await world.run(committing);

    expect(result).toMatchObject({ isDone: true, revision: done });
    await world.advance(30_000);
    expect(await times(world)).toBe(0);
  });

  it('is reported as applied, even if the response belongs to the duplicate', async () => {
    await using world = await World.open();
    await using at = await harness(world);
    const { engine } = world;
    const execute = engine.execute.bind(engine);
    engine.execute = ((method, request) => {
      if (method !== 'txn' || !isWork(request as RequestTo<'txn'>)) return execute(method, request);
      engine.execute = execute;
      execute(method, request);
      return execute(method, request);
    }) satisfies typeof engine.execute;

    const result = await commitExactlyOnceAcrossSessions(at.context, make, never);

    expect(result).toMatchObject({ isDone: true, revision: await revisionOf(world, 'mark') });
    await expectOnce(world);
  });
});

/** Ways in which a session can end in etcd. */
const endings: readonly (readonly [string, (world: World, at: Harness) => Promise<unknown>])[] = [
  ['expires', (world, { peer }) => world.expireSession(peer)],
  ['has its key deleted manually', (world, { session }) => world.store.remove(session.key)],
];

describe.each(endings)('a transaction whose session %s while its outcome is unknown', (_, end) => {
  it('is reported as applied if it was applied', async () => {
    await using world = await World.open();
    await using at = await harness(world);
    world.dropReply(at.peer, { method: 'txn', where: isWork, isSilent: true });
    const committing = commitExactlyOnceAcrossSessions(at.context, mark, never);
    await world.settle();
    await others(world);
    await end(world, at);
    await others(world);

    const result = await world.run(committing);

    const revision = await revisionOf(world, 'mark');
    expect(result).toEqual({ isDone: true, revision, responses: undefined });
    await expectOnce(world);
  });

  it.each([
    ['is lost', Infinity],
    ['arrives much later', 20_000],
  ])('is applied in the next session if its request %s', async (_, ms) => {
    await using world = await World.open();
    await using at = await harness(world);
    const silentDrop = { method: 'txn', where: isWork, isSilent: true } as const;
    if (ms === Infinity) world.dropRequest(at.peer, silentDrop);
    else world.delayRequest(at.peer, { ...silentDrop, ms });
    const committing = commitExactlyOnceAcrossSessions(at.context, mark, never);
    await world.settle();
    await others(world);
    await end(world, at);
    await others(world);

    const result = await world.run(committing);

    expect(result).toMatchObject({ isDone: true, responses: [{ kind: 'put' }] });
    expect(at.context.openSession).not.toBe(at.session);
    await expectOnce(world);
  });

  it('is reported as applied if its receipt is in the oldest retained revision', async () => {
    await using world = await World.open();
    await using at = await harness(world);
    world.dropReply(at.peer, { method: 'txn', where: isWork, isSilent: true });
    const committing = commitExactlyOnceAcrossSessions(at.context, mark, never);
    await world.settle();
    await others(world, 60); // most of the searched range will be compacted
    world.compact();
    await end(world, at);
    await others(world);

    expect(await world.run(committing)).toMatchObject({ isDone: true, responses: undefined });
    await expectOnce(world);
  });

  it('has an unknown outcome if the last revision of the session is compacted', async () => {
    await using world = await World.open();
    await using at = await harness(world);
    world.dropReply(at.peer, { method: 'txn', where: isWork, isSilent: true });
    const committing = outcome(commitExactlyOnceAcrossSessions(at.context, mark, never));
    await world.settle();
    await end(world, at);
    world.compact();
    await others(world);

    const error = await world.run(committing);

    expect(error).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect(error).toMatchObject({ message: expect.stringMatching(/compact/) as unknown });
  });
});

describe('a transaction whose session passes its deadline while its outcome is unknown', () => {
  // guarantees.md: resize-once
  it('is not applied twice if it arrives after the deadline but before the lease expires', async () => {
    await using world = await World.open();
    await using at = await harness(world);
    world.delayRequest(at.peer, { method: 'txn', where: isWork, isSilent: true, ms: 10_000 });
    const committing = watched(world, commitExactlyOnceAcrossSessions(at.context, mark, never));
    await world.settle();
    world.partition(at.peer, { refuses: true });
    await world.advance(9_700);
    expect(at.session.signal.reason).toMatchObject({ reason: 'expired' });
    expect(await times(world)).toBe(0);
    world.heal(at.peer);

    await world.advance(1_300);

    expect(await times(world)).toBe(1);
    expect(committing.isResolved).toBe(false); // only the end of the lease proves the outcome
    expect(await world.run(committing.promise)).toMatchObject({ isDone: true, responses: undefined });
    await expectOnce(world);
  });

  it('is applied in the next session if its request was lost', async () => {
    await using world = await World.open();
    await using at = await harness(world);
    world.dropRequest(at.peer, { method: 'txn', where: isWork, isSilent: true });
    const committing = commitExactlyOnceAcrossSessions(at.context, mark, never);
    await world.settle();
    world.partition(at.peer);
    await world.advance(9_700);
    world.heal(at.peer);

    expect(await world.run(committing)).toMatchObject({ isDone: true, responses: [{ kind: 'put' }] });
    expect(at.context.openSession).not.toBe(at.session);
    await expectOnce(world);
  });

  it('stays pending while a new etcd leader extends a lease that could not be revoked', async () => {
    await using world = await World.open();
    await using at = await harness(world);
    world.delayRequest(at.peer, { method: 'txn', where: isWork, isSilent: true, ms: 18_000 });
    const committing = watched(world, commitExactlyOnceAcrossSessions(at.context, mark, never));
    await world.settle();
    world.partition(at.peer, { refuses: true });
    await world.advance(9_000);
    world.leaderChange(); // the lease lives until 21 s
    await world.advance(8_000);
    for (let nth = 1; nth <= 20; nth++)
      world.dropRequest(at.peer, { method: 'leaseRevoke', isSilent: true, nth });
    world.heal(at.peer);

    await world.advance(3_000);

    expect(await times(world)).toBe(1);
    expect(committing.isResolved).toBe(false);
    expect(await world.run(committing.promise)).toMatchObject({ isDone: true, responses: undefined });
    await expectOnce(world);
  });

  it('is resolved when etcd returns after a long outage', async () => {
    await using world = await World.open();
    await using at = await harness(world);
    world.dropReply(at.peer, { method: 'txn', where: isWork, isSilent: true });
    const committing = commitExactlyOnceAcrossSessions(at.context, mark, never);
    await world.settle();
    world.partition(at.peer);
    await world.advance(300_000);
    world.heal(at.peer);

    expect(await world.run(committing)).toMatchObject({ isDone: true, responses: undefined });
    await expectOnce(world);
  });
});

describe('a transaction in flight when the client closes', () => {
  it.each([
    ['is reported as applied if it was applied', 'dropReply', { isDone: true, responses: undefined }],
    ['rejects if it was not applied', 'dropRequest', { code: 'CLOSED' }],
  ] as const)('%s', async (_, fault, expected) => {
    await using world = await World.open();
    await using at = await harness(world);
    world[fault](at.peer, { method: 'txn', where: isWork, isSilent: true });
    const committing = outcome(commitExactlyOnceAcrossSessions(at.context, mark, never));
    await world.settle();

    await at[Symbol.asyncDispose]();

    expect(await world.run(committing)).toMatchObject(expected);
    expect(await times(world)).toBe(fault === 'dropReply' ? 1 : 0);
  });
});

describe('a transaction under withSession whose session ends', () => {
  const ended = async (faultKind: 'dropReply' | 'dropRequest'): Promise<unknown> => {
    await using world = await World.open();
    await using at = await harness(world);
    const { client: context } = await at.context.withSession(ttlMs);
    const fault = world[faultKind](at.peer, { method: 'txn', where: isWork, isSilent: true });
    const committing = outcome(commitExactlyOnceAcrossSessions(context, mark, never));
    await world.settle();
    await world.expireSession(at.peer);
    const result = await world.run(committing);
    await world.advance(40_000);
    expect(fault.hasFired).toBe(true);
    expect(await times(world)).toBe(faultKind === 'dropReply' ? 1 : 0);
    return result;
  };

  it('is reported as applied if it was applied', async () => {
    expect(await ended('dropReply')).toMatchObject({ isDone: true });
  });

  it('rejects with the session loss if it was not applied, and has no effect', async () => {
    expect(await ended('dropRequest')).toMatchObject({ code: 'SESSION_LOST', reason: 'revoked' });
  });
});

describe('an abandoned transaction', () => {
  it('has an unknown outcome if etcd does not respond within one more request timeout', async () => {
    await using world = await World.open();
    await using at = await harness(world);
    const caller = new AbortController();
    world.partition(at.peer);
    const committing = outcome(commitExactlyOnceAcrossSessions(at.context, mark, caller.signal));
    let error: unknown;
    void committing.then((known) => (error = known));
    await world.advance(4_500);
    caller.abort(new Error('enough'));
    await world.advance(3_900);
    expect(error).toBeUndefined();

    await world.advance(200);

    expect(error).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    expect(error).toMatchObject({ message: expect.stringContaining('enough') as unknown });
  });

  it('rejects with the abort reason once it is known not to have been applied', async () => {
    await using world = await World.open();
    await using at = await harness(world);
    const caller = new AbortController();
    world.delayRequest(at.peer, { method: 'txn', where: isWork, isSilent: true, ms: 20_000 });
    const committing = outcome(commitExactlyOnceAcrossSessions(at.context, mark, caller.signal));
    await world.advance(1_000);
    caller.abort('enough');

    expect(await world.run(committing)).toBe('enough');
    await world.advance(40_000);
    expect(await times(world)).toBe(0);
  });

  it('is not applied if it could not be sent', async () => {
    await using world = await World.open();
    await using at = await harness(world);
    world.partition(at.peer, { refuses: true });
    expect(await world.run(outcome(commitExactlyOnceAcrossSessions(at.context, mark, never)))).toMatchObject({
      code: 'UNAVAILABLE',
    });
    world.heal(at.peer);
    await world.advance(40_000);
    expect(await times(world)).toBe(0);
  });

  it('keeps its receipt key, so that a late duplicate does not overwrite another receipt', async () => {
    await using world = await World.open();
    await using at = await harness(world);
    const dropBump = { method: 'txn', where: isBump, isSilent: true } as const;
    const bumps = [world.dropRequest(at.peer, dropBump), world.dropRequest(at.peer, dropBump)];
    world.delayRequest(at.peer, { method: 'txn', where: isWork, ms: 6_000 });
    const caller = new AbortController();
    const other: ExactlyOnceParts = { if: [], then: [put('other', 'x')] };
    const abandoned = outcome(commitExactlyOnceAcrossSessions(at.context, other, caller.signal));
    await world.settle();
    caller.abort();
    expect(await world.run(abandoned)).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
    world.dropReply(at.peer, { method: 'txn', where: isWork, isSilent: true });
    const committing = commitExactlyOnceAcrossSessions(at.context, mark, never);
    await world.advance(2_500);
    expect(await revisionOf(world, 'other')).toBeDefined(); // the late duplicate has arrived
    expect(bumps.map(({ hasFired }) => hasFired)).toEqual([true, true]);

    expect(await world.run(committing)).toMatchObject({ isDone: true, responses: undefined });
    await expectOnce(world);
  });
});
