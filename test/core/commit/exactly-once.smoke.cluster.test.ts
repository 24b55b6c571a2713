import { once as event } from 'node:events';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest';
import { systemRuntime } from '../../../src/base/runtime.js';
import { put } from '../../../src/index.js';
import { ClientContext } from '../../../src/core/context/client-context.js';
import { commitExactlyOnceAcrossSessions } from '../../../src/core/commit/exactly-once.js';
import type { Session } from '../../../src/core/session/session.js';
import { Store } from '../../../src/store/store.js';
import { type Method, TransportError } from '../../../src/store/transport.js';
import { outcome } from '../../lock/observe.js';
import { RecordingTransport } from '../../support/rig/recording-transport.js';
import { etcdBackend } from '../../store/backends.js';
import type { Backend } from '../../store/contract.js';

let etcd: Backend;
let admin: Store;
let transport: RecordingTransport;
let store: Store;
let context: ClientContext;
let session: Session;

beforeAll(async () => {
  etcd = await etcdBackend();
});

afterAll(() => etcd[Symbol.asyncDispose]());

beforeEach(async () => {
  admin = new Store(etcd.transport(), { runtime: systemRuntime });
  await admin.remove('mark');
  transport = new RecordingTransport(etcd.transport());
  store = new Store(transport, { runtime: systemRuntime });
  const holder = { name: 'test', host: 'test', pid: 1, ns: 'conclave' };
  context = new ClientContext(store, {
    runtime: systemRuntime,
    namespace: 'conclave',
    ttlMs: 60_000,
    holder,
  });
  session = await context.session();
});

afterEach(async () => {
  await context.close();
  await store.close();
  await admin.close();
});

/**
 * Starts a transaction whose request or response is lost, then ends the session. All further reads and
 * transactions fail until `restore` is called, so the outcome cannot be determined before then.
 */
async function commitAndEndSession(
  lost: 'request' | 'response',
): Promise<{ readonly committing: Promise<unknown> }> {
  const cut = new AbortController();
  const lose = (method: Method): void => {
    if (method !== 'txn' && method !== 'get') return;
    transport.onCall = lose;
    cut.abort();
    throw new TransportError('unavailable', 'the connection broke');
  };
  if (lost === 'request') transport.onCall = lose;
  else transport.onResponse = lose;
  const isCut = event(cut.signal, 'abort');
  const parts = { if: [], then: [put('mark', 'x')] };
  const committing = outcome(commitExactlyOnceAcrossSessions(context, parts, new AbortController().signal));
  await isCut;
  for (let i = 0; i < 50; i++) await admin.put('other', String(i));
  const ended = event(session.signal, 'abort');
  await admin.lease.revoke(session.leaseId);
  await ended;
  return { committing };
}

function restore(): void {
  transport.onCall = transport.onResponse = () => {};
}

// guarantees.md: resize-once
it('a transaction that etcd applied before its session ended is reported as applied', async () => {
  const { committing } = await commitAndEndSession('response');
  await admin.put('other', 'later');
  restore();

  const result = await committing;

  const { kvs } = await admin.get('mark');
  expect(kvs).toMatchObject([{ version: 1n }]);
  expect(result).toEqual({ isDone: true, revision: kvs[0]?.modRevision, responses: undefined });
});

it('a transaction that etcd did not apply before its session ended is applied in the next session', async () => {
  const { committing } = await commitAndEndSession('request');
  restore();

  expect(await committing).toMatchObject({ isDone: true, responses: [{ kind: 'put' }] });
  expect((await admin.get('mark')).kvs).toMatchObject([{ version: 1n }]);
  expect(context.openSession).not.toBe(session);
});

it('the outcome of an applied transaction stays unknown if etcd has compacted the end of its session', async () => {
  const { committing } = await commitAndEndSession('response');
  const { header } = await admin.put('other', 'later');
  await admin.compact(header.revision);
  restore();

  expect(await committing).toMatchObject({ code: 'OUTCOME_UNKNOWN' });
});
