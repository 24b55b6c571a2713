import { setTimeout as delay } from 'node:timers/promises';
import { expect, it } from 'vitest';

import { systemRuntime as runtime } from '../../src/base/runtime.js';
import { Conclave, ConclaveError } from '../../src/index.js';
import { hasWrites, type TxnOp } from '../../src/store/model/operations.js';
import { type Transport, TransportError } from '../../src/store/transport.js';
import { Random } from '../../src/testing/random.js';
import { EtcdTransport } from '../../src/transport/etcd/transport.js';
import { selectVersions, skipWithout } from '../support/rig/etcd-version.js';
import { documentedNeeds } from './document.js';
import { type Permissions, Secured } from './fixture.js';
import { escapedName, type Use, uses, usesOfPath } from './uses.js';

interface Role {
  readonly title: string;
  /** `<ns>` stands for the namespace. */
  readonly permissions: Permissions;
  readonly use: Use;
}

const inNamespace = (parts: readonly string[]): string[] => parts.map((part) => `<ns>/${part}`);
const narrow = (feature: string, ...parts: string[]): Role => ({
  title: `${feature} with ${parts.join(' ')}`,
  permissions: { readwrite: inNamespace(['session/', ...parts]) },
  use: uses[feature]!,
});

/** Every role of docs/operations/security.md, with each feature that it is meant for. */
const roles: readonly Role[] = [
  ...Object.entries(uses).flatMap(([feature, use]) => [
    { title: `${feature} with the namespace`, permissions: { readwrite: ['<ns>/'] }, use },
    { title: `${feature} as an observer`, permissions: { read: ['<ns>/'] }, use },
  ]),
  ...[...documentedNeeds('permission-table')].map(([feature, parts]) => narrow(feature, ...parts)),
  narrow('mutex', `lock/${escapedName}/`),
  narrow(
    'once, resetOnce',
    'did/',
    `once/${escapedName}`,
    `lock/${encodeURIComponent('once/')}${escapedName}/`,
  ),
  ...['counter', 'ids'].flatMap((kind) => [
    narrow(kind, 'did/', `${kind}/${escapedName}`),
    narrow(kind, 'did/', `${kind}/${escapedName}`, `${kind}/${escapedName}/`),
  ]),
  ...[...documentedNeeds('path-permission-table')].map(([feature, needs]) => ({
    title: `${feature} on a path`,
    permissions: { readwrite: needs.map((need) => need.replace('<path>', '/<ns>')) },
    use: (conclave: Conclave) => usesOfPath[feature]!(conclave, `/${conclave.namespace}`),
  })),
];

const runsPerRole = 3;
const concurrentRoles = 8;

/** Loses the responses to some writes, and calls `beforeLoss` while the client waits for such a response. */
function lossy(inner: Transport, random: Random, beforeLoss: () => Promise<void>): Transport {
  return {
    endpoints: inner.endpoints,
    hasUser: true,
    async unary(endpoint, method, request, options) {
      const response = await inner.unary(endpoint, method, request, options);
      if (method !== 'txn' || !hasWrites(request as TxnOp) || random.next() > 0.3) return response;
      await beforeLoss();
      throw new TransportError('unavailable', 'the response was lost');
    },
    watchStream: (...args) => inner.watchStream(...args),
    keepAliveStream: (...args) => inner.keepAliveStream(...args),
    reset: (endpoint) => inner.reset(endpoint),
    close: () => inner.close(),
  };
}

/**
 * Uses a feature as a new user, through one member, while responses are lost. If `revokes` is set, the user also loses
 * one of its permissions for a moment with each lost response.
 *
 * @returns the code of the error, or `done`
 */
async function useAs(
  etcd: Secured,
  role: Role,
  { seed, revokes }: { seed: number; revokes: boolean },
): Promise<string> {
  const user = `user${seed}`;
  const random = new Random(seed);
  const [readwrite = [], read = []] = [role.permissions.readwrite, role.permissions.read].map((keys) =>
    keys?.map((key) => key.replace('<ns>', user)),
  );
  await etcd.user(user, { readwrite, read });
  let restored = Promise.resolve();
  const revokeBriefly = (): Promise<void> => {
    const key = readwrite[Math.floor(random.next() * readwrite.length)]!;
    const revoked = restored.then(() => etcd.withdraw(user, key));
    restored = revoked.then(() => delay(100)).then(() => etcd.grant(user, 'Readwrite', key));
    return revoked;
  };
  const endpoints = [etcd.cluster.endpoints[seed % 3]!];
  const inner = new EtcdTransport({
    endpoints,
    username: user,
    password: user,
    runtime,
    dialTimeoutMs: 30_000,
  });
  const transport = lossy(inner, random, async () => (revokes ? revokeBriefly() : undefined));
  const conclave = Conclave.over(transport, {
    runtime,
    namespace: user,
    sessionTtlMs: 60_000,
    dialTimeoutMs: 30_000,
  });
  try {
    await role.use(conclave);
    return 'done';
  } catch (error) {
    if (!(error instanceof ConclaveError)) throw error;
    return error.code;
  } finally {
    await conclave.close({ drainTimeoutMs: 0 });
    await restored;
  }
}

it.for(selectVersions(['installed', '3.6']))(
  'the members of etcd (%s) keep the same data under every documented role, with lost responses and revoked permissions',
  async (version, context) => {
    skipWithout(version)(context);
    await using etcd = await Secured.start({ version, members: 3 });
    const afterRevoking = new Set<string>();
    const pending = roles.entries();
    const runRoles = async (): Promise<void> => {
      for (const [index, role] of pending) {
        const seed = index * runsPerRole;
        const isObserver = role.permissions.readwrite === undefined;
        const expected =
          isObserver && !role.title.startsWith('list') ? ['AUTH'] : ['done', 'OUTCOME_UNKNOWN'];
        expect(expected, role.title).toContain(await useAs(etcd, role, { seed, revokes: false }));
        for (let run = 1; run < runsPerRole && !isObserver; run++)
          afterRevoking.add(await useAs(etcd, role, { seed: seed + run, revokes: true }));
      }
    };

    await Promise.all(Array.from({ length: concurrentRoles }, runRoles));

    expect([...afterRevoking]).toEqual(expect.arrayContaining(['done', 'AUTH']));
    await etcd.cluster.checkSameHashes();
  },
);
