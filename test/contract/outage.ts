import assert from 'node:assert/strict';
import { toText } from '../../src/base/bytes.js';
import { isConclaveError } from '../../src/base/errors.js';
import { prefix } from '../../src/store/model/operations.js';
import type { PartitionOptions } from '../../src/testing/faults.js';
import { World } from '../../src/testing/world.js';
import { type Bound, type Method, timeoutMs } from './calls.js';

const dialTimeoutMs = 5_000;
/** How much longer a call may take to determine the outcome of a write. */
const graceMs = 5_000;
const outageMs = 25_000;
/** The leased keys that are meant to outlive a call. */
const longLivedKeys = /\/(session|did|keepers|maintainers|result|interrupted|gate)\//;

const partitions: Record<Outage['network'], PartitionOptions> = {
  'refuses connections': { refuses: true },
  'drops requests': {},
  'drops responses': { blocks: 'replies' },
};
const sessionTtls = { 'is not open': 15_000, expires: 15_000, survives: 60_000 };

export interface Outage {
  readonly network: 'refuses connections' | 'drops requests' | 'drops responses';
  readonly session: keyof typeof sessionTtls;
}

export const outages: readonly Outage[] = Object.keys(partitions).flatMap((network) =>
  Object.keys(sessionTtls).map((session) => ({ network, session }) as Outage),
);

interface Settled {
  readonly tookMs: number;
  readonly error: Error | undefined;
}

/** Makes `count` calls in an outage, in two waves, so that some arrive while others are being served. */
export async function checkOutage(
  method: Method,
  { network, session }: Outage,
  count: number,
): Promise<void> {
  await using world = await World.open({ trace: false });
  const client = await world.client({ sessionTtlMs: sessionTtls[session] });
  world.allowKeys(`${client.namespace}/`);
  if (session !== 'is not open') await world.run(client.mutex('opens the session').run(() => {}));
  const call = await world.run(Promise.resolve(method.prepare(client)));
  const leasedKeys = async (): Promise<string[]> => {
    const { kvs } = await world.store.get(prefix(`${client.namespace}/`));
    return kvs.filter(({ lease }) => lease !== 0n).map(({ key }) => toText(key));
  };
  const before = await leasedKeys();
  const hasSession = before.length > 0;
  const losesSession = hasSession && session !== 'survives';

  world.partition(client, partitions[network]);
  const ended: Settled[] = [];
  const calls: Promise<unknown>[] = [];
  for (let id = 0; id < count; id++) {
    if (id === count / 2) await world.advance(1_000);
    const calledAt = world.now();
    const end = (error?: Error): number => ended.push({ tookMs: world.now() - calledAt, error });
    calls.push(call(id).then(() => end(), end));
  }
  await world.advance(outageMs);

  const keepsWaiting = method.bound === 'never' || (method.bound === 'session' && !losesSession);
  assert.equal(
    ended.length,
    keepsWaiting ? 0 : count,
    `${ended.length} calls ended: ${String(ended[0]?.error)}`,
  );
  const limitMs = limitsMs[method.bound] + (hasSession ? graceMs : 0); // nothing is written without a session
  for (const { tookMs, error } of ended) {
    // A release resolves when the session expires.
    assert.ok(error ?? method.name === 'mutex: release', 'a call succeeded without etcd');
    assert.ok(tookMs <= limitMs, `a call took ${tookMs} ms: ${String(error)}`);
  }

  world.heal(client);
  await world.run(Promise.all(calls));
  await world.advance(30_000);

  const errors = ended.flatMap(({ error }) => (error === undefined ? [] : [error]));
  for (const error of errors) assert.ok(!keepsWaiting && isConclaveError(error, ...codes), String(error));
  for (const error of errors) checkMessage(method, error);
  const left = (await leasedKeys()).filter((key) => !before.includes(key) && !longLivedKeys.test(key));
  assert.deepEqual(left, []);
  const applied = method.applied ? await world.run(method.applied(client)) : 0;
  const mayBeApplied = count - errors.filter((error) => !isUnknown(error)).length;
  assert.ok(applied <= mayBeApplied, `${applied} calls were applied, but only ${mayBeApplied} admit it`);
}

/** Makes `count` concurrent calls, at a latency at which serving them one by one takes many timeouts. */
export async function checkLatency(method: Method, count: number): Promise<void> {
  await using world = await World.open({ trace: false });
  const client = await world.client();
  world.allowKeys(`${client.namespace}/`);
  const call = await method.prepare(client);
  world.latency(client, { requestMs: 250, replyMs: 250 });

  await world.run(Promise.all(Array.from({ length: count }, (_, id) => call(id))), {
    limitMs: count * dialTimeoutMs,
  });

  if (method.applied) assert.equal(await world.run(method.applied(client)), count);
}

/**
 * Makes 20 calls, in two waves, while etcd refuses connections for less than their timeout, but for more than a
 * request timeout. If `sessionTtlMs` is shorter, the session is lost in the meantime, and only locks give up.
 */
export async function checkRestart(method: Method, sessionTtlMs: number): Promise<void> {
  await using world = await World.open({ trace: false });
  const client = await world.client({ sessionTtlMs, dialTimeoutMs: 60_000 });
  world.allowKeys(`${client.namespace}/`);
  await world.run(client.mutex('opens the session').run(() => {}));
  const call = await world.run(Promise.resolve(method.prepare(client)));

  world.partition(client, { refuses: true });
  const calls: Promise<string | undefined>[] = [];
  for (let id = 0; id < 20; id++) {
    if (id === 10) await world.advance(1_000);
    calls.push(call(id).then(() => undefined, String));
  }
  await world.advance(outageMs);
  world.heal(client);

  const errors = (await world.run(Promise.all(calls))).filter((error) => error !== undefined);
  const mayGiveUp = sessionTtlMs < outageMs && /tryAcquire|tryRun|commit|while alive/.test(method.name);
  assert.deepEqual(
    errors.filter((error) => !(mayGiveUp && /^(SessionLost|FencedOut)Error/.test(error))),
    [],
  );
  if (method.applied) assert.equal(await world.run(method.applied(client)), calls.length);
}

const limitsMs: Record<Bound, number> = {
  dialTimeoutMs,
  timeoutMs,
  session: sessionTtls.expires,
  never: Infinity,
};
const codes = ['UNAVAILABLE', 'OUTCOME_UNKNOWN', 'WAIT_TIMEOUT', 'SESSION_LOST', 'HOLD_LOST'] as const;

/** The error must name the call and its resource, and not the receipt that a request happens to start with. */
function checkMessage({ name, bound }: Method, { message }: Error): void {
  assert.doesNotMatch(message, /\/did\//);
  if (bound === 'timeoutMs') assert.match(message, /etcd|session/); // it must not look like contention
  if (bound !== 'dialTimeoutMs' || name.startsWith('store:')) return;
  const calls = namedAs[name] ?? name.match(/(?<=[:,] (\w+\.)?)\w+\b(?!\.)/g)!;
  assert.ok(
    calls.some((call) => message.includes(call)),
    message,
  );
  assert.match(message, /["/](x|go|data)\b/);
}

/** The methods that messages call by another name. */
const namedAs: Record<string, readonly string[]> = {
  'atomically: put': ['atomically'],
  'config: clear': ['delete'],
  'gate: wait with timeoutMs 0': ['gate'],
  'ids: next': ['reserve'],
  'ids: nextMany': ['reserve'],
  'queue: enqueueAll': ['enqueue'],
  'queue: enqueueFlow': ['enqueue'],
};

function isUnknown(error: unknown): boolean {
  return isConclaveError(error, 'OUTCOME_UNKNOWN');
}
