import { execFileSync } from 'node:child_process';
import { mkdtempDisposableSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';

import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';

import { get, put, toRange } from '../../../src/store/model/operations.js';
import { Cluster } from '../../support/rig/cluster.js';
import { Client, watchOf } from './fixture.js';
import { pollOptions } from '../../support/rig/timeouts.js';

let cluster: Cluster;
let endpoint: string;

beforeAll(async () => {
  cluster = await Cluster.start({ rootPassword: 'secret' });
  endpoint = cluster.endpoints[0]!;
  await cluster.etcdctl('user', 'add', 'alice:pw');
  await cluster.etcdctl('role', 'add', 'reader');
  await cluster.etcdctl('role', 'grant-permission', 'reader', 'read', 'allowed');
  await cluster.etcdctl('user', 'grant-role', 'alice', 'reader');
});

afterAll(() => cluster.dispose());

/** A client that counts its logins. */
class CountingClient extends Client {
  readonly #logins: { readonly count: number };

  constructor(username: string, password: string) {
    const logins = { count: 0 };
    super(endpoint, {
      username,
      password: () => {
        logins.count += 1;
        return password;
      },
    });
    this.#logins = logins;
  }

  get logins(): number {
    return this.#logins.count;
  }
}

/**
 * Returns a client that has logged in once and whose token etcd has discarded, as if the token had expired.
 */
async function withInvalidToken(username: string): Promise<CountingClient> {
  const addUser = async (): Promise<void> => {
    await cluster.etcdctl('user', 'add', `${username}:pw`);
    await cluster.etcdctl('user', 'grant-role', username, 'root');
  };
  await addUser();
  const client = new CountingClient(username, 'pw');
  await client.call('put', put('k', ''));
  await cluster.etcdctl('user', 'delete', username);
  await addUser();
  return client;
}

describe('a login', () => {
  it('is shared by many calls', async () => {
    await using client = new CountingClient('root', 'secret');
    await Promise.all(Array.from({ length: 50 }, () => client.call('put', put('k', ''))));
    expect(client.logins).toBe(1);
  });

  it('is renewed once for many calls when the server has discarded the token', async () => {
    await using client = await withInvalidToken('carol');
    await Promise.all(Array.from({ length: 50 }, () => client.call('put', put('k', ''))));
    expect(client.logins).toBe(2);
  });

  it('is repeated for each stream', async () => {
    await using client = await withInvalidToken('dave');
    const { stream, messages, endErrors } = client.watch();
    stream.send(watchOf(1n, toRange('k'), { startRevision: 1n }));
    await vi.waitFor(
      () => expect(messages.flatMap(({ events }) => events).length).toBeGreaterThan(0),
      pollOptions,
    );
    expect([endErrors, client.logins]).toEqual([[], 2]);
  });

  it("fails with the server's message if the password is wrong, and marks the request as never sent", async () => {
    await using client = new Client(endpoint, { username: 'root', password: 'wrong' });
    const rejection = {
      status: 'invalid-argument',
      detail: 'etcdserver: authentication failed, invalid user ID or password',
      neverSent: true,
    };
    expect(await client.failure('put', put('k', ''))).toMatchObject(rejection);
    const { endErrors } = client.keepAlive();
    await vi.waitFor(() => expect(endErrors).toMatchObject([rejection]), pollOptions);
  });

  it.each(['secret\n', '\ufeffsecret', 'secret\r\n'])(
    'accepts the password %j as read from a file',
    async (password) => {
      await using client = new CountingClient('root', password);
      await client.call('put', put('k', ''));
      expect(client.logins).toBe(1);
    },
  );

  it('accepts a password that really ends in a newline', async () => {
    await cluster.etcdctl('user', 'add', 'bob:pw\n');
    await using client = new Client(endpoint, { username: 'bob', password: 'pw\n' });
    expect(await client.failure('put', put('k', ''))).toMatchObject({ status: 'permission-denied' });
  });

  it('can be configured before authentication is enabled', async () => {
    await using open = await Cluster.start();
    await using client = new Client(open.endpoints[0]!, { username: 'root', password: 'later' });
    await client.call('put', put('k', ''));
    await open.etcdctl('user', 'add', 'root:later');
    await open.etcdctl('user', 'grant-role', 'root', 'root');
    await open.etcdctl('auth', 'enable');
    expect(await client.call('put', put('k', ''))).toMatchObject({ header: { revision: 3n } });
  });

  it('survives changes to users and roles when tokens are JWTs', async () => {
    using directory = mkdtempDisposableSync(join(tmpdir(), 'conclave-jwt-'));
    const [key, publicKey] = [join(directory.path, 'key.pem'), join(directory.path, 'pub.pem')];
    execFileSync('openssl', ['genrsa', '-out', key, '2048'], { stdio: 'ignore' });
    execFileSync('openssl', ['rsa', '-in', key, '-pubout', '-out', publicKey], { stdio: 'ignore' });
    const flag = `--auth-token=jwt,pub-key=${publicKey},priv-key=${key},sign-method=RS256,ttl=5m`;
    await using signed = await Cluster.start({ rootPassword: 'secret', flags: [flag] });
    await using client = new Client(signed.endpoints[0]!, { username: 'root', password: 'secret' });
    await client.call('put', put('k', ''));
    await signed.etcdctl('role', 'add', 'another'); // causes "revision of auth store is old"
    expect(await client.call('put', put('k', ''))).toMatchObject({ header: { revision: 3n } });
  });
});

describe('without permission', () => {
  it('a call fails with permission-denied and does not trigger another login', async () => {
    await using client = new CountingClient('alice', 'pw');
    await client.call('get', get('allowed'));
    expect(await client.failure('put', put('allowed', ''))).toMatchObject({
      status: 'permission-denied',
      detail: 'etcdserver: permission denied',
      neverSent: false,
    });
    expect(client.logins).toBe(1);
  });

  it('a watch is canceled without an id, in creation order, and other watches on the stream continue', async () => {
    await using client = new Client(endpoint, { username: 'alice', password: 'pw' });
    const { stream, messages } = client.watch();
    stream.send(watchOf(1n, toRange('forbidden')));
    stream.send(watchOf(2n, toRange('allowed')));
    await vi.waitFor(() => expect(messages).toHaveLength(2), pollOptions);
    expect(messages).toMatchObject([
      {
        watchId: -1n,
        created: true,
        canceled: true,
        cancelReason: expect.stringContaining('permission denied') as string,
      },
      { created: true, canceled: false, watchId: 2n },
    ]);
  });

  it('a call without a login is rejected', async () => {
    await using client = new Client(endpoint);
    expect(await client.failure('get', get('k'))).toMatchObject({
      status: 'invalid-argument',
      detail: 'etcdserver: user name is empty',
    });
  });
});

describe('a password function that returns no password', () => {
  const never = (): Promise<string> => new Promise(() => {});

  it('does not block a call after its signal aborts', async () => {
    await using client = new Client(endpoint, { username: 'root', password: never });
    expect(await client.failure('get', get('k'), AbortSignal.timeout(50))).toMatchObject({
      status: 'cancelled',
      neverSent: true,
    });
  });

  it('does not block a stream beyond the dial timeout', async () => {
    await using client = new Client(endpoint, { username: 'root', password: never, dialTimeoutMs: 50 });
    const { endErrors } = client.watch();
    await vi.waitFor(
      () => expect(endErrors).toMatchObject([{ status: 'unavailable', neverSent: true }]),
      pollOptions,
    );
    expect(endErrors[0]!.detail).toMatch(/authentication.*\b50\b/);
  });

  // security.md: credentials
  it('has its error reported if it throws, and is invoked again by the next call', async () => {
    let calls = 0;
    const password = (): string => {
      if (++calls === 1) throw new Error('the vault is sealed');
      return 'secret';
    };
    await using client = new Client(endpoint, { username: 'root', password });
    expect(await client.failure('get', get('k'))).toMatchObject({
      status: 'unavailable',
      neverSent: true,
      detail: expect.stringContaining('the vault is sealed') as string,
    });
    await client.call('get', get('k'));
  });
});
