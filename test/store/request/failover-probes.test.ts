import { afterEach, beforeEach, expect, it } from 'vitest';
import { memberProbe, put, txn } from '../../../src/store/model/operations.js';
import { Store } from '../../../src/store/store.js';
import { TransportError } from '../../../src/store/transport.js';
import { ManualRuntime } from '../manual-runtime.js';
import { header, type ScriptedCall, ScriptedTransport, unavailable } from '../scripted-transport.js';

let runtime: ManualRuntime;
let transport: ScriptedTransport;
let store: Store;
/** How each member handles a probe. Members without an entry stay silent. */
let members: Record<string, (probe: ScriptedCall) => void>;

const serves =
  (raftTerm = 2n) =>
  (probe: ScriptedCall): void =>
    probe.respond({ header: header(1n, raftTerm) });
const hasNoLeader = (probe: ScriptedCall): void => probe.fail(unavailable('etcdserver: no leader'));

beforeEach(() => {
  runtime = new ManualRuntime();
  runtime.randomValue = 0;
  transport = new ScriptedTransport('a', 'b', 'c');
  store = new Store(transport, { runtime });
  store.context.highWater.observe(header(1n, 2n));
  members = {};
  transport.onCall = (call) => {
    if (call.request === memberProbe) members[call.endpoint]?.(call);
  };
});

afterEach(async () => {
  await store.close();
  expect(runtime.pendingTimers, 'timers left').toBe(0);
});

/** Sends a write that gets no response, and returns how long the store waits for it. */
async function waitMs(): Promise<number> {
  const startedAt = runtime.now();
  let endedAt: number | undefined;
  const failure = store
    .commit(txn({ then: [put('k', '')] }), { timeoutMs: 10_000 })
    .finally(() => (endedAt = runtime.now()))
    .catch((error: unknown) => error);
  while (endedAt === undefined) await runtime.advance(50);
  expect(await failure).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
  return endedAt - startedAt;
}

it('a write from an earlier term has an unknown outcome, and is not resent', async () => {
  members = { a: serves(3n) };
  expect(await waitMs()).toBe(250);
  expect(transport.calls.filter(({ request }) => request !== memberProbe)).toHaveLength(1);
  expect(store.endpoint).toBe('a');
});

it.each([
  ['has no leader', hasNoLeader],
  ['is behind the known term', serves(1n)],
])('the store moves from a member that %s to one that serves', async (_, a) => {
  members = { a, b: hasNoLeader, c: serves() };
  expect(await waitMs()).toBe(1_000);
  expect([store.endpoint, transport.resets]).toEqual(['c', []]);
});

it('a write keeps waiting while no member has a leader', async () => {
  members = { a: hasNoLeader, b: hasNoLeader, c: hasNoLeader };
  expect(await waitMs()).toBe(10_000);
});

it('a member that rejects the probe counts as responsive', async () => {
  const denied = new TransportError('permission-denied', 'etcdserver: permission denied');
  members = { a: (probe) => probe.fail(denied), b: serves() };
  expect(await waitMs()).toBe(10_000);
});

it('a write that silences every member it is sent to gets twice as long each time, until 30 s of calm', async () => {
  const silencing = (): Promise<number> => {
    members = { a: serves(), b: serves(), c: serves(), [store.endpoint]: () => {} };
    return waitMs();
  };
  expect([await silencing(), await silencing(), await silencing()]).toEqual([1_000, 1_750, 3_250]);
  await runtime.advance(30_000);
  expect(await silencing()).toBe(1_000);
});

it('a suspected member is probed only for a limited time', async () => {
  members = { a: hasNoLeader, b: hasNoLeader, c: hasNoLeader };
  store.context.endpoints.onSuspected('a');
  await runtime.advance(3_000);
  expect(transport.calls.length).toBeGreaterThan(0);
  expect(runtime.pendingTimers).toBe(0);
});
