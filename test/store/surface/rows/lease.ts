import { expect, it } from 'vitest';

import { ClosedError, NotFoundError } from '../../../../src/index.js';
import type { Surface } from '../surface.js';

export function leaseRow(surface: Surface): void {
  const { at, bare } = { at: surface.at.bind(surface), bare: surface.bare.bind(surface) };

  it('is granted for 60 s and can be attached to a key', async () => {
    const { store } = surface;
    const { id, ttlSeconds, header } = await store.lease.grant({ ttlSeconds: 60 });
    expect({ ttlSeconds, header }).toMatchObject({
      ttlSeconds: 60,
      header: await surface.backend.identity(),
    });
    await store.put(at('vanish'), 'vanish in 60s', { lease: id });
    expect((await store.get(at('vanish'))).kvs).toMatchObject([{ lease: id }]);
    await store.lease.revoke(id);
  });

  it('deletes its key when it expires', async () => {
    const { store } = surface;
    const { id } = await store.lease.grant({ ttlSeconds: 2 });
    const { header } = await store.put(at('vanish'), 'vanish in 2s', { lease: id });
    for await (const notice of store.watch(at('vanish'), { startRevision: header.revision + 1n })) {
      if (notice.kind !== 'events') continue;
      expect(notice.events.map(({ type }) => type)).toEqual(['delete']);
      break;
    }
    expect((await store.get(at('vanish'))).count).toBe(0);
    expect((await store.lease.timeToLive(id)).ttlSeconds).toBe(-1);
  });

  it('a put with a revoked lease fails with NotFoundError', async () => {
    const { store } = surface;
    const { id } = await store.lease.grant({ ttlSeconds: 60 });
    await store.lease.revoke(id);
    const late = store.put(at('vanish'), 'vanish in 60s', { lease: id });
    await expect(late).rejects.toBeInstanceOf(NotFoundError);
    await expect(late).rejects.toThrow(/lease/);
    expect((await store.get(at('vanish'))).count).toBe(0);
  });

  it('deletes its keys in one revision when it is revoked', async () => {
    const { store } = surface;
    const { id } = await store.lease.grant({ ttlSeconds: 60 });
    for (const key of ['a', 'b', 'c']) await store.put(at(key), '', { lease: id });
    const before = await store.put(at('stays'), '');
    const { header } = await store.lease.revoke(id);
    expect(header.revision).toBe(before.header.revision + 1n);
    expect(surface.keys(await store.get(surface.all))).toEqual(['stays']);
    await expect(store.lease.revoke(id)).rejects.toBeInstanceOf(NotFoundError);
  });

  it('reports its TTL, and its keys on request', async () => {
    const { store } = surface;
    const { id } = await store.lease.grant({ ttlSeconds: 60 });
    for (const key of ['a', 'b']) await store.put(at(key), '', { lease: id });
    const { keys, ...status } = await store.lease.timeToLive(id, { keys: true });
    expect(status).toMatchObject({ id, grantedTtlSeconds: 60 });
    expect(status.ttlSeconds).toBeGreaterThan(0);
    expect(status.ttlSeconds).toBeLessThanOrEqual(60);
    expect(keys.map(bare).sort()).toEqual(['a', 'b']);
    expect((await store.lease.timeToLive(id)).keys).toEqual([]);
    await store.lease.revoke(id);
  });

  it('is listed until it is revoked', async () => {
    const { store } = surface;
    const granted = await Promise.all([1, 2].map(() => store.lease.grant({ ttlSeconds: 60 })));
    const ids = granted.map(({ id }) => id);
    expect((await store.lease.list()).leases).toEqual(expect.arrayContaining(ids));
    for (const id of ids) await store.lease.revoke(id);
    for (const id of ids) expect((await store.lease.list()).leases).not.toContain(id);
  });

  it('can be renewed once with keepAliveOnce', async () => {
    const { store } = surface;
    const { id } = await store.lease.grant({ ttlSeconds: 60 });
    expect(await store.lease.keepAliveOnce(id)).toMatchObject({ ttlSeconds: 60 });
    await store.lease.revoke(id);
    const late = store.lease.keepAliveOnce(id);
    await expect(late).rejects.toBeInstanceOf(NotFoundError);
    await expect(late).rejects.toThrow(/lease/);
  });

  it('is renewed repeatedly until it is revoked, when the iterator throws NotFoundError', async () => {
    const { store } = surface;
    const { id } = await store.lease.grant({ ttlSeconds: 6 });
    await store.put(at('kept'), '', { lease: id });
    let renewals = 0;
    const renewing = (async () => {
      for await (const { ttlSeconds } of store.lease.keepAlive(id, { ttlSeconds: 6 })) {
        expect(ttlSeconds).toBe(6);
        if (++renewals === 2) await store.lease.revoke(id);
      }
    })();
    await expect(renewing).rejects.toBeInstanceOf(NotFoundError);
    expect(renewals).toBe(2);
    expect((await store.get(at('kept'))).count).toBe(0);
  });

  it('is kept alive until the signal aborts, when the iterator throws the abort reason', async () => {
    const { id } = await surface.store.lease.grant({ ttlSeconds: 60 });
    const reason = new Error('enough');
    const abort = new AbortController();
    const renewing = (async () => {
      for await (const { ttlSeconds } of surface.store.lease.keepAlive(id, { signal: abort.signal }))
        if (ttlSeconds === 60) abort.abort(reason);
    })();
    await expect(renewing).rejects.toBe(reason);
    await surface.store.lease.revoke(id);
  });

  it('is kept alive until the client closes, when the iterator throws ClosedError', async () => {
    const client = await surface.connect();
    const { id } = await client.store.lease.grant({ ttlSeconds: 60 });
    const renewing = (async () => {
      for await (const { ttlSeconds } of client.store.lease.keepAlive(id))
        if (ttlSeconds === 60) void client.close();
    })();
    await expect(renewing).rejects.toBeInstanceOf(ClosedError);
    await expect(client.store.lease.keepAliveOnce(id)).rejects.toBeInstanceOf(ClosedError);
    await surface.store.lease.revoke(id);
  });
}
