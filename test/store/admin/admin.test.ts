import { describe, expect, it, vi } from 'vitest';

import { OutcomeUnknownError, UnavailableError, UnsupportedError } from '../../../src/base/errors.js';
import { sleep } from '../../../src/base/runtime.js';
import { whenAborted } from '../../../src/base/cancellation.js';
import { Engine } from '../../../src/transport/memory/engine.js';
import { MemoryTransport } from '../../../src/transport/memory/transport.js';
import type {
  Access,
  AdminMethod,
  ClusterMember,
  MembersResult,
} from '../../../src/store/admin/admin-calls.js';
import { prefix } from '../../../src/store/model/operations.js';
import { Store } from '../../../src/store/store.js';
import { type AdminTransport, TransportError } from '../../../src/store/transport.js';
import { ManualRuntime, settled } from '../manual-runtime.js';
import { header, ScriptedTransport } from '../scripted-transport.js';

type AdminCall = (store: Store) => Promise<unknown>;

/** Every admin method, with a valid call and, where applicable, some calls with invalid arguments. */
const rows: readonly (readonly [name: string, right: AdminCall, ...wrong: AdminCall[]])[] = [
  [
    'cluster.list',
    (store) => store.cluster.list(),
    (store) => store.cluster.list({ linearisable: true } as object),
    (store) => store.cluster.list({ timeoutMs: -1 }),
  ],
  [
    'cluster.add',
    (store) => store.cluster.add(['http://a:1']),
    (store) => store.cluster.add([]),
    (store) => store.cluster.add('http://a:1' as unknown as string[]),
    (store) => store.cluster.add(['a:1']),
    (store) => store.cluster.add(['http://a']),
    (store) => store.cluster.add(['http://a:1'], { isLerner: true } as object),
  ],
  [
    'cluster.promote',
    (store) => store.cluster.promote(1n),
    (store) => store.cluster.promote(0n),
    (store) => store.cluster.promote(1 as unknown as bigint),
  ],
  [
    'cluster.update',
    (store) => store.cluster.update(1n, ['http://a:1']),
    (store) => store.cluster.update(1n, []),
    (store) => store.cluster.update(-1n, ['http://a:1']),
  ],
  [
    'cluster.remove',
    (store) => store.cluster.remove(1n),
    (store) => store.cluster.remove(2n ** 64n),
    (store) => store.cluster.remove(1n, { timeoutMs: -1 }),
    (store) => store.cluster.remove(1n, { endpoint: 'http://a:1' } as object),
  ],
  ['cluster.sync', (store) => store.cluster.sync()],
  ['auth.enable', (store) => store.auth.enable()],
  ['auth.disable', (store) => store.auth.disable()],
  ['auth.status', (store) => store.auth.status()],
  [
    'auth.users.add',
    (store) => store.auth.users.add('u', { password: 'p' }),
    (store) => store.auth.users.add('', { password: 'p' }),
    (store) => store.auth.users.add('u', {}),
    (store) => store.auth.users.add('u', { password: '' }),
    (store) => store.auth.users.add('u', { password: 'p', noPassword: true }),
    (store) => store.auth.users.add('\ud800', { password: 'p' }),
  ],
  ['auth.users.remove', (store) => store.auth.users.remove('u'), (store) => store.auth.users.remove('')],
  ['auth.users.get', (store) => store.auth.users.get('u'), (store) => store.auth.users.get('')],
  ['auth.users.list', (store) => store.auth.users.list()],
  [
    'auth.users.changePassword',
    (store) => store.auth.users.changePassword('u', 'p'),
    (store) => store.auth.users.changePassword('u', ''),
  ],
  [
    'auth.users.grantRole',
    (store) => store.auth.users.grantRole('u', 'r'),
    (store) => store.auth.users.grantRole('u', ''),
  ],
  [
    'auth.users.revokeRole',
    (store) => store.auth.users.revokeRole('u', 'r'),
    (store) => store.auth.users.revokeRole('', 'r'),
  ],
  ['auth.roles.add', (store) => store.auth.roles.add('r'), (store) => store.auth.roles.add('')],
  ['auth.roles.remove', (store) => store.auth.roles.remove('r'), (store) => store.auth.roles.remove('')],
  ['auth.roles.get', (store) => store.auth.roles.get('r'), (store) => store.auth.roles.get('')],
  ['auth.roles.list', (store) => store.auth.roles.list()],
  [
    'auth.roles.grantPermission',
    (store) => store.auth.roles.grantPermission('r', 'k', 'read'),
    (store) => store.auth.roles.grantPermission('r', '', 'read'),
    (store) => store.auth.roles.grantPermission('r', 'k', 'Read' as Access),
  ],
  [
    'auth.roles.revokePermission',
    (store) => store.auth.roles.revokePermission('r', prefix('k')),
    (store) => store.auth.roles.revokePermission('r', ''),
  ],
  [
    'maintenance.status',
    (store) => store.maintenance.status(),
    (store) => store.maintenance.status({ endpoint: 'http://elsewhere:1' }),
  ],
  ['maintenance.alarms', (store) => store.maintenance.alarms()],
  [
    'maintenance.disarm',
    (store) => store.maintenance.disarm({ memberId: 1n, type: 'nospace' }),
    (store) => store.maintenance.disarm({ memberId: 1n, type: 'unknown' }),
    (store) => store.maintenance.disarm({ memberId: 0n, type: 'corrupt' }),
  ],
  [
    'maintenance.defragment',
    (store) => store.maintenance.defragment(),
    (store) => store.maintenance.defragment({ endpoint: 'http://elsewhere:1' }),
  ],
  [
    'maintenance.hash',
    (store) => store.maintenance.hash(),
    (store) => store.maintenance.hash({ revision: -1n }),
    (store) => store.maintenance.hash({ endpoint: 'http://elsewhere:1' }),
  ],
  [
    'maintenance.moveLeader',
    (store) => store.maintenance.moveLeader(1n),
    (store) => store.maintenance.moveLeader(0n),
    (store) => store.maintenance.moveLeader(1n, { endpoint: 'a' } as object),
  ],
  [
    'maintenance.snapshot',
    (store) => store.maintenance.snapshot('file'),
    (store) => store.maintenance.snapshot(''),
    (store) => store.maintenance.snapshot('file', { endpoint: 'http://elsewhere:1' }),
    (store) => store.maintenance.snapshot('file', { overwite: true } as object),
    (store) => store.maintenance.snapshot('file', { onProgress: 1 as unknown as () => void }),
  ],
];

const methods = rows.map(([name, right, ...wrong]) => ({ name, right, wrong }));

/** A request that the scripted cluster received. */
interface Request {
  readonly endpoint: string;
  readonly method: AdminMethod;
  readonly requireLeader: boolean;
}

/** A fake etcd cluster whose responses the test defines. */
class ScriptedCluster extends ScriptedTransport {
  readonly requests: Request[] = [];
  readonly admitted: string[] = [];
  respond: (request: Request) => unknown = () => ({ header: header(1n) });
  loaded = Promise.resolve();
  readonly admin: AdminTransport = {
    load: () => this.loaded,
    unary: async (endpoint, method, _request, { requireLeader, signal }) => {
      const request = { endpoint, method, requireLeader };
      this.requests.push(request);
      const cancelled = new Promise((_, reject) =>
        whenAborted(signal, () => reject(new TransportError('cancelled', 'by the caller'))),
      );
      return (await Promise.race([this.respond(request), cancelled])) as never;
    },
    snapshot: async function* () {},
    admit: (endpoint) => {
      if (endpoint.includes('unusable')) throw new TypeError('unusable');
      this.admitted.push(endpoint);
    },
  };

  endpointsOf(name: string): string[] {
    return this.requests.filter(({ method }) => method === name).map(({ endpoint }) => endpoint);
  }
}

function statusOf(memberId: bigint, fields: object = {}): object {
  return { header: { ...header(1n), memberId }, leader: 9n, isLearner: false, ...fields };
}

function scripted(...endpoints: readonly string[]): {
  cluster: ScriptedCluster;
  store: Store;
  runtime: ManualRuntime;
} {
  const cluster = new ScriptedCluster(...endpoints);
  const runtime = new ManualRuntime();
  return { cluster, runtime, store: new Store(cluster, { runtime, timeoutMs: 10_000 }) };
}

describe.each(methods)('$name', ({ name, right, wrong }) => {
  it('is unsupported on the in-memory engine, regardless of its arguments', async () => {
    const runtime = new ManualRuntime();
    const store = new Store(new MemoryTransport(new Engine({ runtime })), { runtime });
    for (const call of [right, ...wrong]) {
      const rejected = call(store);
      await expect(rejected).rejects.toBeInstanceOf(UnsupportedError);
      await expect(rejected).rejects.toThrow(name);
    }
    await store.close();
  });
});

describe.each(methods.filter(({ wrong }) => wrong.length > 0))('$name', ({ wrong }) => {
  it('rejects invalid arguments before sending a request', async () => {
    const { cluster, store } = scripted('http://a:1');
    cluster.loaded = new Promise(() => {}); // validation does not wait for it
    for (const call of wrong) {
      const error = await failure(call(store));
      expect(error instanceof TypeError || error instanceof RangeError, String(error)).toBe(true);
    }
    expect(cluster.requests).toEqual([]);
  });
});

it.each(methods.filter(({ name }) => !/moveLeader|snapshot|defragment/.test(name)))(
  'JSON.stringify serializes the result of $name, and its parts',
  async ({ right }) => {
    const { cluster, store } = scripted('http://a:1');
    const member = { id: 2n, name: 'a', peerUrls: [], clientUrls: ['http://a:1'], isLearner: false };
    cluster.respond = () => statusOf(1n, { members: [{ ...member }] });

    const result = (await right(store)) as MembersResult;

    expect(JSON.parse(JSON.stringify(result))).toMatchObject({ header: { memberId: '1' } });
    expect(JSON.parse(JSON.stringify(result.members))).toEqual([{ ...member, id: '2' }]);
  },
);

it.each([
  ['cluster.list', (store, options) => store.cluster.list(options)],
  ['cluster.remove', (store, options) => store.cluster.remove(1n, options)],
  ['cluster.sync', (store, options) => store.cluster.sync(options)],
  ['auth.enable', (store, options) => store.auth.enable(options)],
  ['maintenance.status', (store, options) => store.maintenance.status(options)],
  ['maintenance.moveLeader', (store, options) => store.maintenance.moveLeader(1n, options)],
] satisfies [string, (store: Store, options: object) => Promise<unknown>][])(
  'the timeout of %s starts after the transport has loaded',
  async (_, call) => {
    const { cluster, store, runtime } = scripted('http://a:1', 'http://b:1');
    cluster.loaded = sleep(runtime, 5_000);
    cluster.respond = async () => {
      await cluster.loaded;
      await sleep(runtime, 100);
      return statusOf(9n, { members: [] });
    };

    const [result] = await Promise.allSettled([call(store, { timeoutMs: 1_000 }), runtime.advance(6_000)]);

    expect(result).toMatchObject({ status: 'fulfilled' });
  },
);

it.each([
  ['an abort', 'AbortError', (_: Store, controller: AbortController) => controller.abort()],
  ['close', 'ClosedError', (store: Store) => void store.close()],
])('%s during loading sends nothing, and a later call does not load', async (_, name, interrupt) => {
  const { cluster, store, runtime } = scripted('http://a:1');
  const load = vi.spyOn(cluster.admin, 'load').mockReturnValue(sleep(runtime, 5_000));
  const controller = new AbortController();
  const call = () => failure(store.auth.enable({ signal: controller.signal }));
  const first = call();
  interrupt(store, controller);
  await runtime.advance(5_000);
  expect([await first, await call()]).toMatchObject([{ name }, { name }]);
  expect(cluster.requests).toEqual([]);
  expect(load).toHaveBeenCalledOnce();
});

it('reads the options of a call before the caller can reuse them', async () => {
  const { cluster, store } = scripted('http://a:1', 'http://b:1');
  const options = {};
  await Promise.all(
    store.endpoints.map((endpoint) => store.maintenance.hash(Object.assign(options, { endpoint }))),
  );
  expect(cluster.endpointsOf('maintenance.hash')).toEqual(store.endpoints);
});

const changing = /add|remove|promote|update|enable|disable|change|grant|revoke|disarm|defragment/;

describe('a mutating call', () => {
  it.each(methods.filter(({ name }) => changing.test(name)))(
    '$name fails with OutcomeUnknownError if its response is lost, and is not resent',
    async ({ name, right }) => {
      const { cluster, store } = scripted('http://a:1', 'http://b:1');
      cluster.respond = ({ method }) => {
        if (method === 'maintenance.status') return statusOf(1n);
        throw new TransportError('unavailable', 'connection lost');
      };
      expect(await failure(right(store))).toBeInstanceOf(OutcomeUnknownError);
      expect(cluster.endpointsOf(name)).toHaveLength(1);
    },
  );
});

describe('defragment', () => {
  it('has no timeout and goes to one member, even if its options are explicitly undefined', async () => {
    const { cluster, store, runtime } = scripted('http://a:1', 'http://b:1');
    let finish: (response: unknown) => void = () => {};
    cluster.respond = () => new Promise((resolve) => (finish = resolve));
    const done = store.maintenance.defragment({ timeoutMs: undefined, endpoint: undefined });
    await runtime.advance(3_600_000);
    finish({});
    await done;
    expect(cluster.requests).toHaveLength(1);
  });
});

describe('a read-only call', () => {
  it('fails over to the next member if one is unreachable', async () => {
    const { cluster, store, runtime } = scripted('http://a:1', 'http://b:1');
    cluster.respond = ({ endpoint }) => {
      if (endpoint === 'http://a:1') throw new TransportError('unavailable', 'connection lost');
      return { header: header(1n), users: ['u'] };
    };
    const listing = store.auth.users.list();
    await runtime.advance(10);
    expect(await listing).toMatchObject({ users: ['u'] });
    expect(cluster.requests.map(({ endpoint }) => endpoint)).toEqual(['http://a:1', 'http://b:1']);
  });

  it('does not fail over if it targets one member', async () => {
    const { cluster, store, runtime } = scripted('http://a:1', 'http://b:1');
    cluster.respond = () => {
      throw new TransportError('unavailable', 'connection lost', { neverSent: true });
    };
    runtime.randomValue = 0.9;
    const status = failure(store.maintenance.status({ endpoint: 'http://b:1', timeoutMs: 100 }));
    await runtime.advance(200);
    expect(await status).toBeInstanceOf(UnavailableError);
    expect(String(await status)).toMatch(/http:..b:1.*\b100\b/);
    expect(new Set(cluster.requests.map(({ endpoint }) => endpoint))).toEqual(new Set(['http://b:1']));
  });

  it("does not require a leader if it reads a member's local state", async () => {
    const { cluster, store } = scripted('http://a:1');
    await store.maintenance.status();
    await store.maintenance.hash();
    await store.cluster.list({ linearizable: false });
    await store.cluster.list();
    expect(cluster.requests.map(({ requireLeader }) => requireLeader)).toEqual([false, false, false, true]);
  });

  it('rejects with the abort reason when its signal aborts', async () => {
    const { cluster, store } = scripted('http://a:1');
    cluster.respond = () => new Promise(() => {});
    const stop = new AbortController();
    const status = failure(store.maintenance.status({ signal: stop.signal }));
    stop.abort(new Error('enough'));
    expect(await status).toEqual(new Error('enough'));
  });
});

describe('cluster.remove', () => {
  const [a, b, c] = ['http://a:1', 'http://b:1', 'http://c:1'];
  const silent = new Promise(() => {});

  /** Creates a client whose calls go to `a`, the endpoint of member 1. */
  function removing(statuses: Record<string, unknown>, onRemove = (): unknown => ({ members: [] })) {
    const all = scripted(...Object.keys(statuses));
    all.cluster.respond = ({ endpoint, method }) =>
      method === 'maintenance.status' ? statuses[endpoint] : onRemove();
    expect(all.store.endpoint).toBe(a);
    return all;
  }

  it('is sent to a member other than the one it removes', async () => {
    const { cluster, store } = removing({ [a]: statusOf(1n), [b]: statusOf(2n) });
    await store.cluster.remove(1n);
    expect(cluster.endpointsOf('cluster.remove')).toEqual([b]);
  });

  it('moves later calls off the removed member', async () => {
    const { store } = removing({ [a]: statusOf(1n), [b]: statusOf(2n) });
    await store.cluster.remove(1n);
    expect(store.endpoint).toBe(b);
  });

  it('does not fail over to the member it removes while etcd rejects the change', async () => {
    let rejections = 3;
    const { cluster, store, runtime } = removing({ [a]: statusOf(1n), [b]: statusOf(2n) }, () => {
      if (rejections-- > 0) throw new TransportError('unavailable', 'etcdserver: unhealthy cluster');
      return { members: [] };
    });
    const removal = store.cluster.remove(2n);
    await runtime.advance(1_000);
    await removal;
    expect(cluster.endpointsOf('cluster.remove')).toEqual([a, a, a, a]);
    expect(store.endpoint).toBe(a);
  });

  it.each([
    ['a second address of the same member', statusOf(1n)],
    ['a learner', statusOf(2n, { isLearner: true })],
    ['a member without a leader', statusOf(2n, { leader: 0n })],
    ['an unresponsive member', silent],
  ])('skips %s', async (_, status) => {
    const { cluster, store } = removing({ [a]: statusOf(1n), [b]: status, [c]: statusOf(3n) });
    await store.cluster.remove(1n);
    expect(cluster.endpointsOf('cluster.remove')).toEqual([c]);
  });

  it('falls back to the member itself, within the timeout, if no other responds', async () => {
    const { cluster, store, runtime } = removing({ [a]: statusOf(1n), [b]: silent }, () => silent);
    const removal = failure(store.cluster.remove(1n, { timeoutMs: 1_000 }));
    await runtime.advance(500);
    expect(cluster.endpointsOf('cluster.remove')).toEqual([a]);
    await runtime.advance(500);
    expect(await removal).toBeInstanceOf(OutcomeUnknownError);
  });

  it('makes one request if there is one endpoint', async () => {
    const { cluster, store } = removing({ [a]: statusOf(1n) });
    await store.cluster.remove(1n);
    expect(cluster.requests).toMatchObject([{ method: 'cluster.remove' }]);
  });

  it('removes nothing if it is aborted during the search', async () => {
    const { cluster, store } = removing({ [a]: statusOf(1n), [b]: silent });
    const controller = new AbortController();
    const removal = failure(store.cluster.remove(1n, { signal: controller.signal }));
    await settled();
    controller.abort(new Error('enough'));
    expect(await removal).toBe(controller.signal.reason);
    expect(cluster.endpointsOf('cluster.remove')).toEqual([]);
  });
});

describe('moveLeader', () => {
  it('calls the leader, and finds it again if leadership changed concurrently', async () => {
    const { cluster, store, runtime } = scripted('http://a:1', 'http://b:1');
    let leader = 'http://a:1';
    cluster.respond = ({ endpoint, method }) => {
      if (method === 'maintenance.status')
        return { header: { ...header(1n), memberId: endpoint === leader ? 1n : 2n }, leader: 1n };
      if (endpoint === leader && leader === 'http://b:1') return {};
      leader = 'http://b:1';
      throw new TransportError('failed-precondition', 'etcdserver: not leader');
    };
    const moved = store.maintenance.moveLeader(2n);
    await runtime.advance(500);
    await moved;
    const moves = cluster.requests.filter(({ method }) => method === 'maintenance.moveLeader');
    expect(moves.map(({ endpoint }) => endpoint)).toEqual(['http://a:1', 'http://b:1']);
  });
});

describe('sync', () => {
  const member = (id: bigint, ...clientUrls: readonly string[]): ClusterMember => {
    return { id, name: `m${id}`, peerUrls: [], clientUrls, isLearner: false };
  };

  function synced(
    members: readonly ClusterMember[],
    silent: readonly string[] = [],
  ): ReturnType<typeof scripted> {
    const all = scripted('http://a:1');
    all.cluster.respond = ({ endpoint, method }) => {
      if (method === 'cluster.list') return { header: header(0n), members };
      if (silent.includes(endpoint)) return new Promise(() => {});
      return { header: header(1n) };
    };
    return all;
  }

  it('never uses learners or members that have not started', async () => {
    const { store } = synced([
      member(1n, 'http://b:1', 'http://b:2'),
      { ...member(2n, 'http://c:1'), isLearner: true },
      { ...member(3n, 'http://d:1'), name: '' },
    ]);
    const { endpoints } = await store.cluster.sync();
    expect([endpoints, store.endpoints]).toEqual([
      ['http://b:1', 'http://b:2'],
      ['http://b:1', 'http://b:2'],
    ]);
    expect(store.endpoints).toContain(store.endpoint);
  });

  it('keeps a member that is down if another member responds', async () => {
    const { store, runtime } = synced([member(1n, 'http://b:1'), member(2n, 'http://c:1')], ['http://b:1']);
    const syncing = store.cluster.sync();
    await runtime.advance(2_000);
    expect(await syncing).toMatchObject({ endpoints: ['http://b:1', 'http://c:1'], ignored: [] });
  });

  it('changes nothing if no member responds or no endpoint is advertised', async () => {
    const { store, runtime } = synced([member(1n, 'http://b:1')], ['http://b:1']);
    const syncing = store.cluster.sync();
    await runtime.advance(2_000);
    expect(await syncing).toMatchObject({
      endpoints: ['http://a:1'],
      ignored: [{ endpoint: 'http://b:1', reason: 'no-answer' }],
    });
    const empty = synced([]);
    expect(await empty.store.cluster.sync()).toMatchObject({ endpoints: ['http://a:1'], ignored: [] });
  });

  it('does not adopt the revision or raft term of another cluster that responds', async () => {
    const { cluster, store } = synced([member(1n, 'http://a:1', 'http://b:1')]);
    const { respond } = cluster;
    cluster.respond = (request) =>
      request.endpoint === 'http://b:1'
        ? { header: { ...header(900n, 9n), clusterId: 2n } }
        : respond(request);
    const { ignored } = await store.cluster.sync();
    expect(ignored).toEqual([{ endpoint: 'http://b:1', reason: 'other-cluster' }]);
    const reading = store.get('k');
    await settled();
    cluster.calls[0]?.respond({ header: header(5n), kvs: [] });
    await settled();
    expect(cluster.calls.map(({ method }) => method)).toEqual(['get']);
    await reading;
  });

  it('ignores endpoints that use another scheme or are invalid', async () => {
    const { store } = synced([member(1n, 'https://b:1', 'http://unusable:1', 'http://c:1')]);
    expect(await store.cluster.sync()).toMatchObject({
      endpoints: ['http://c:1'],
      ignored: [
        { endpoint: 'https://b:1', reason: 'other-scheme' },
        { endpoint: 'http://unusable:1', reason: 'unusable' },
      ],
    });
  });
});

it('exposes no thenable objects', async () => {
  const { store } = scripted('http://a:1');
  const { cluster, auth, maintenance } = store;
  for (const each of [cluster, auth, auth.users, auth.roles, maintenance, await maintenance.status()])
    expect(each).not.toHaveProperty('then');
});

async function failure(call: Promise<unknown>): Promise<unknown> {
  return call.then(
    () => new Error('it did not fail'),
    (error: unknown) => error,
  );
}
