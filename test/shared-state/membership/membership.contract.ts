import { randomUUID } from 'node:crypto';
import { describe, expect, it } from 'vitest';
import { z } from 'zod';
import { type Conclave, type Hold, prefix } from '../../../src/index.js';
import { outcome } from '../../lock/observe.js';
import { Harness } from '../../lock/harness.js';
import type { Backend } from '../../store/contract.js';
import { eventually } from '../../support/eventually.js';
import { Watcher } from './watcher.js';

/** Tests the guarantees of groups and shards, which apply on every backend. */
export function membershipContract(start: () => Promise<Backend>): void {
  const harness = Harness.on(start);
  const until = (check: () => unknown): Promise<unknown> => eventually(check);

  describe('a group', () => {
    it('lists members from join until leave', async () => {
      const name = `a/${randomUUID()}`;
      const member = await harness.one.group(name).join('here', { id: 'a/b' });
      const second = await harness.other.group(name).join('there');
      expect((await harness.other.group(name).members()).members).toMatchObject([
        { id: 'a/b', value: 'here', fencingToken: member.fencingToken },
        { id: second.id, value: 'there' },
      ]);
      await Promise.all([member.leave(), second.leave()]);
      expect((await harness.one.group(name).members()).members).toEqual([]);
      expect(await harness.keysBelow(`conclave/group/${encodeURIComponent(name)}/`)).toEqual([]);
    });

    it('has at most one member per id at a time', async () => {
      const name = randomUUID();
      const first = await harness.one.group(name).join('1', { id: 'a' });
      const rejected = harness.other.group(name).join('2', { id: 'a', timeoutMs: 0 });
      expect(await outcome(rejected)).toMatchObject({ code: 'WAIT_TIMEOUT' });
      const next = harness.other.group(name).join('3', { id: 'a' });
      await first.leave();
      const second = await next;
      expect(second.fencingToken).toBeGreaterThan(first.fencingToken ?? 0n);
      expect((await harness.one.group(name).members()).members.map(({ value }) => value)).toEqual(['3']);
      await second.leave();
    });

    it('reports every join, update and leave to a watcher, in order', async () => {
      const name = randomUUID();
      const watcher = new Watcher(harness.other.group(name));
      await until(() => expect(watcher.history).toEqual(['']));
      const a = await harness.one.group(name).join('1', { id: 'a' });
      const b = await harness.another().group(name).join('2', { id: 'b' });
      await a.update('3');
      await b.leave();
      await a.leave();
      await until(() => expect(watcher.history).toEqual(['', '+a=1', '+b=2', '~a=3', '-b', '-a']));
      expect(await watcher.stop()).toBe('enough');
    });

    it('validates values against a schema', async () => {
      const name = randomUUID();
      const schema = z.object({ port: z.number() });
      const member = await harness.one.group(name, { schema }).join({ port: 80 });
      const bad = member.update({ port: '80' } as never);
      expect(await outcome(bad)).toMatchObject({ code: 'INVALID_VALUE' });
      await member.update({ port: 81 });
      const { members } = await harness.other.group(name, { schema }).members();
      expect(members.map(({ value }) => value.port)).toEqual([81]);
      await member.leave();
    });

    it('registers a member again after a session loss, with a new fencing token and its latest value', async () => {
      const name = randomUUID();
      const client = harness.another();
      const member = await client.group(name).join('1', { id: 'a' });
      const token = member.fencingToken ?? 0n;
      await member.update('2');
      const { kvs } = await harness.one.store.get(prefix(`conclave/group/${name}/`));
      await harness.one.store.lease.revoke(kvs[0]?.lease ?? 0n);
      await until(() => expect(member.fencingToken).toBeGreaterThan(token));
      expect((await harness.one.group(name).members()).members).toMatchObject([{ id: 'a', value: '2' }]);
      await member.leave();
    });
  });

  describe('shards', () => {
    it('are all owned, spread evenly across the workers, and handed over without overlap', async () => {
      const name = randomUUID();
      const running = new Map<number, Hold[]>();
      const start = (client: Conclave): { owned: Set<number>; stop: () => Promise<void> } => {
        const stop = new AbortController();
        const owned = new Set<number>();
        const work = async (shard: number, hold: Hold): Promise<void> => {
          const others = running.get(shard) ?? [];
          running.set(shard, [...others, hold]);
          expect(others.filter((other) => other.isHeld())).toEqual([]);
          expect(others.every((other) => other.fencingToken < hold.fencingToken)).toBe(true);
          owned.add(shard);
          await new Promise<void>((resolve) => hold.signal.addEventListener('abort', () => resolve()));
          owned.delete(shard);
        };
        const ended = client.group(name).shards(7).run(work, { signal: stop.signal });
        return { owned, stop: () => (stop.abort(), ended) };
      };
      const one = start(harness.one);
      await until(() => expect(one.owned.size).toBe(7));
      const two = start(harness.other);
      await until(() => expect([one.owned.size, two.owned.size].sort()).toEqual([3, 4]));
      const kept = [...one.owned];
      const { shards } = await harness.other.group(name).shards(7).inspect();
      expect(shards.filter(({ owner }) => owner === undefined)).toEqual([]);
      expect(kept.every((shard) => running.get(shard)?.length === 1)).toBe(true);
      await one.stop();
      await until(() => expect(two.owned.size).toBe(7));
      await two.stop();
      expect((await harness.one.group(name).members()).members).toEqual([]);
      expect(await harness.keysBelow(`conclave/lock/${name}`)).toEqual([]);
    });

    it('reject a worker that specifies a different shard count', async () => {
      const name = randomUUID();
      const stop = new AbortController();
      let owned = 0;
      const running = harness.one
        .group(name)
        .shards(2)
        .run(
          async (_, { signal }) => {
            owned++;
            await new Promise<void>((resolve) => signal.addEventListener('abort', () => resolve()));
          },
          { signal: stop.signal },
        );
      await until(() => expect(owned).toBe(2));
      const rejected = harness.other
        .group(name)
        .shards(3)
        .run(() => {});
      expect(await outcome(rejected)).toMatchObject({ code: 'CONFLICT' });
      stop.abort();
      await running;
    });
  });
}
