import { describe, expect, it } from 'vitest';
import type { Gate, NameOrPath } from '../../src/index.js';
import { gateKey } from '../../src/base/keys.js';
import { places, Order, Harness, until } from '../lock/harness.js';
import { outcome } from '../lock/observe.js';
import type { Backend } from '../store/contract.js';

/** Defines the tests that a gate must pass on every backend. */
export function gateContract(start: () => Promise<Backend>): void {
  const harness = Harness.on(start);

  describe.each(places)('a gate %s', (_, newPlace) => {
    const at = (place: NameOrPath = newPlace()): { one: Gate; other: Gate; key: string } => ({
      one: harness.one.gate(place),
      other: harness.other.gate(place),
      key: gateKey('conclave', place),
    });

    it('is open by default', async () => {
      const { one, other } = at();
      await expect(one.wait({ timeoutMs: 0 })).resolves.toBeUndefined();
      await other.open(); // no-op
      await expect(other.wait({ timeoutMs: 0 })).resolves.toBeUndefined();
    });

    it('blocks all waiters from close until open', async () => {
      const { one, other, key } = at();
      await one.close();
      const order = new Order();
      const waiting = [order.record('one', one.wait()), order.record('other', other.wait())];
      expect(await outcome(other.wait({ timeoutMs: 0 }))).toMatchObject({ code: 'WAIT_TIMEOUT' });
      await harness.one.store.get('any');
      expect(order.seen).toEqual([]);

      await other.open();

      await Promise.all(waiting);
      expect(await harness.keysBelow(key)).toEqual([]);
    });

    it('lets only one close succeed, and names that process in the error of a later close', async () => {
      const { one, other } = at();
      const closing = await Promise.allSettled([one.close(), other.close()]);
      expect(closing.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
      expect(await outcome(one.close())).toMatchObject({
        code: 'ALREADY_EXISTS',
        message: expect.stringContaining(String(process.pid)) as unknown,
      });
      await one.open();
    });

    it('can be closed and opened repeatedly', async () => {
      const { one, other } = at();
      for (let i = 0; i < 3; i++) {
        await one.close();
        expect(await outcome(other.wait({ timeoutMs: 0 }))).toMatchObject({ code: 'WAIT_TIMEOUT' });
        const waiting = other.wait();
        await one.open();
        await waiting;
      }
    });

    it('is unaffected by a longer key with the same prefix', async () => {
      const place = newPlace();
      const longer = typeof place === 'string' ? `${place}x` : { path: `${place.path}x` };
      const neighbor = harness.one.gate(longer);
      await neighbor.close();
      await expect(harness.other.gate(place).wait({ timeoutMs: 0 })).resolves.toBeUndefined();
      const { one, other } = at(place);
      await one.close();
      const waiting = other.wait();
      await one.open();
      await waiting;
      await neighbor.open();
    });

    it('opens when the client that closed it with whileAlive shuts down', async () => {
      const place = newPlace();
      const closer = harness.another();
      await closer.gate(place).close({ whileAlive: true });
      const waiting = harness.other.gate(place).wait();
      await until(async () => (await harness.keysBelow(gateKey('conclave', place))).length, 1);

      await closer.close();

      await waiting;
    });

    it('stays closed when the client that closed it without whileAlive shuts down', async () => {
      const place = newPlace();
      const closer = harness.another();
      await closer.gate(place).close();
      await closer.close();
      const { one } = at(place);
      expect(await outcome(one.wait({ timeoutMs: 0 }))).toMatchObject({ code: 'WAIT_TIMEOUT' });
      await one.open();
    });
  });

  it('opening by path writes the key again and then deletes it, because Go clients before 3.6 wait for both events', async () => {
    const path = `/go/${Math.floor(performance.now())}`;
    const gate = harness.one.gate({ path });
    await gate.close();
    const { header } = await harness.one.store.get(path);
    await gate.open();
    const seen: string[] = [];
    for await (const notice of harness.other.store.watch(path, { startRevision: header.revision })) {
      if (notice.kind === 'events') seen.push(...notice.events.map(({ type }) => type));
      if (seen.at(-1) === 'delete') break;
    }
    expect(seen).toEqual(['put', 'put', 'delete']);
  });

  it('a gate shared with another application uses the path as its key, regardless of the value', async () => {
    const path = `/etcd/${Math.floor(performance.now())}`;
    await harness.one.store.put(path, '');
    const gate = harness.other.gate({ path });
    expect(await outcome(gate.close())).toMatchObject({ code: 'ALREADY_EXISTS' });
    const waiting = gate.wait();
    await harness.one.store.remove(path);
    await waiting;
    await gate.close();
    expect((await harness.one.store.get(path)).kvs[0]?.lease).toBe(0n);
    await gate.open();
  });
}
