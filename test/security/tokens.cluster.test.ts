import { execFileSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';

import { afterAll, beforeAll, expect, it } from 'vitest';

import { AuthError, toText } from '../../src/index.js';
import { Secured } from './fixture.js';

const tokenTtlMs = 5_000;

/** Waits until etcd has dropped a simple token or rejects a signed one. There is no event to wait for. */
const tokensExpire = (): Promise<void> => delay(tokenTtlMs + 2_000);

type Kind = 'simple tokens' | 'signed tokens';

const kinds: readonly Kind[] = ['simple tokens', 'signed tokens'];

let folder: string;
let clusters: Readonly<Record<Kind, Secured>>;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'conclave-jwt-'));
  const [key, publicKey] = [join(folder, 'key.pem'), join(folder, 'pub.pem')];
  execFileSync('openssl', ['genrsa', '-out', key, '2048'], { stdio: 'ignore' });
  execFileSync('openssl', ['rsa', '-in', key, '-pubout', '-out', publicKey], { stdio: 'ignore' });
  const seconds = tokenTtlMs / 1_000;
  const signed = `jwt,pub-key=${publicKey},priv-key=${key},sign-method=RS256,ttl=${seconds}s`;
  const [first, second] = await Promise.all([
    Secured.start({ flags: [`--auth-token-ttl=${seconds}`] }),
    Secured.start({ flags: [`--auth-token=${signed}`] }),
  ]);
  clusters = { 'simple tokens': first, 'signed tokens': second };
});

afterAll(async () => {
  await Promise.all(kinds.map((kind) => clusters[kind][Symbol.asyncDispose]()));
  rmSync(folder, { recursive: true, force: true });
});

/** Creates a user with its own namespace, and a client that counts logins and requests. */
async function client(etcd: Secured, user: string) {
  await etcd.user(user, { readwrite: [`${user}/`] });
  return another(etcd, user);
}

function another(etcd: Secured, user: string) {
  const seen = { logins: 0 };
  const password = (): string => {
    seen.logins++;
    return user;
  };
  return { ...etcd.recorded(user, password), seen };
}

it.concurrent.each(kinds)(
  'with %s that expire after 5 s, a session and a waiter outlive several tokens, and the watch notifies the waiter',
  async (kind) => {
    const etcd = clusters[kind];
    const holding = await client(etcd, 'long');
    const waiting = another(etcd, 'long');
    const hold = await holding.conclave.mutex('m').acquire();
    const lost = new Promise((_resolve, reject) =>
      hold.signal.addEventListener('abort', () => reject(hold.signal.reason as Error)),
    );
    const acquired = waiting.conclave.mutex('m').acquire();
    // Midway between two resyncs of the session, which would count as a request below.
    await Promise.race([delay(5 * tokenTtlMs), lost]);
    expect(hold.isHeld()).toBe(true);
    expect(holding.transport.renewals).toBeGreaterThan(3);
    const created = waiting.transport.watchCommands.filter((kind) => kind === 'create').length;
    const calls = waiting.transport.calls.length;
    void lost.catch(() => {});
    await hold.release();
    const next = await acquired;
    expect(next.isHeld()).toBe(true);
    expect(waiting.transport.calls.slice(calls)).toEqual(['txn']); // one read, and no new login
    expect(waiting.transport.watchCommands.filter((kind) => kind === 'create')).toHaveLength(created);
    await next.commit([]);
    await next.release();
  },
);

it.concurrent.each(kinds)(
  'with %s that expire after 5 s, a client that was idle for longer continues without an error',
  async (kind) => {
    const etcd = clusters[kind];
    const { conclave, seen } = await client(etcd, 'idle');
    await conclave.store.put('idle/k', '1');
    await tokensExpire();
    const { kvs } = await conclave.store.get('idle/k');
    expect(toText(kvs[0]!.value)).toBe('1');
    expect(seen.logins).toBeGreaterThan(1);
    await conclave.mutex('m').run(() => {});
  },
);

it.concurrent.each(kinds)(
  'with %s that expire after 5 s, a watch can be added to an older stream, and existing watches miss no events',
  async (kind) => {
    const etcd = clusters[kind];
    const { conclave, transport } = await client(etcd, 'watcher');
    const early = conclave.store.watch('watcher/early')[Symbol.asyncIterator]();
    expect((await early.next()).value).toMatchObject({ kind: 'created' });
    await tokensExpire();
    const late = conclave.store.watch('watcher/late')[Symbol.asyncIterator]();
    expect((await late.next()).value).toMatchObject({ kind: 'created' });
    for (const name of ['early', 'late']) await conclave.store.put(`watcher/${name}`, '');
    for (const watch of [early, late]) {
      expect((await watch.next()).value).toMatchObject({ kind: 'events' });
      await watch.return();
    }
    // The late watch was rejected at first, and needed a stream with a new token.
    expect(transport.watchCommands.filter((kind) => kind === 'create').length).toBeGreaterThan(2);
  },
);

it.concurrent.each(kinds)(
  'with %s that expire after 5 s, clients are unaffected by continuous changes to other roles',
  async (kind) => {
    const etcd = clusters[kind];
    const { conclave } = await client(etcd, 'busy');
    const use = async (): Promise<void> => {
      const watch = conclave.store.watch('busy/k')[Symbol.asyncIterator]();
      expect((await watch.next()).value).toMatchObject({ kind: 'created' });
      const mutex = conclave.mutex('m');
      const hold = await mutex.acquire();
      const [next] = await Promise.all([mutex.acquire(), hold.release()]);
      await next.release();
      await conclave.store.put('busy/k', '');
      expect((await watch.next()).value).toMatchObject({ kind: 'events' });
      await watch.return();
    };
    for (let round = 0; round < 20; round++) {
      const role = `role${round}`;
      const changes = [0, 1, 2, 3].map((n) => () => etcd.grant(role, 'Read', `place${n}/`));
      await etcd.admin.roleAdd({ name: role });
      // Apply the changes sequentially, interleaved with the client's requests.
      await Promise.all([use(), changes.reduce((before, change) => before.then(change), Promise.resolve())]);
    }
  },
);

// A login that overlaps the change can fail with either password. The tests above cause logins, because their
// changes of users and roles invalidate all signed tokens, so this one does not run concurrently.
it.each(kinds)(
  'with %s that expire after 5 s, a changed password is fetched on demand, and the old one causes an AuthError',
  async (kind) => {
    const etcd = clusters[kind];
    await etcd.user('rotated', { readwrite: ['rotated/'] });
    let password = Promise.resolve('rotated');
    const rotating = await etcd.as('rotated', { password: () => password });
    const stale = await etcd.as('rotated');
    const hold = await rotating.mutex('m').acquire();
    // The session opens the watch stream in the background, with a login. Wait until it is open.
    const watch = rotating.store.watch('rotated/k')[Symbol.asyncIterator]();
    expect((await watch.next()).value).toMatchObject({ kind: 'created' });
    const waiting = rotating.mutex('m').acquire();
    password = etcd.admin.userChangePassword({ name: 'rotated', password: 'new' }).then(() => 'new');
    await password;
    await rotating.store.put('rotated/k', '');
    await expect(stale.store.get('rotated/k')).rejects.toThrow(AuthError);
    await hold.release();
    await (await waiting).release();
    await watch.return();
  },
);
