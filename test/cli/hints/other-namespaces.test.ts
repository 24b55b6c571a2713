import { expect, it, vi } from 'vitest';
import { namespaceHint } from '../../../src/cli/hints/other-namespaces.js';
import { AuthError, type Conclave, connect, put } from '../../../src/index.js';
import { useVirtualClock } from '../../support/virtual-clock.js';
import { mentioning } from '../../support/mentioning.js';

useVirtualClock();

let stores = 0;

/** Connects to a new in-memory etcd, in the namespace `conclave`. */
async function connectFresh(): Promise<Conclave> {
  return connect(`memory:whereabouts-${stores++}`);
}

async function fill({ store }: Conclave, keys: readonly string[]): Promise<void> {
  for (let from = 0; from < keys.length; from += 100)
    await store.txn({ then: keys.slice(from, from + 100).map((key) => put(key, 'a value')) });
}

function times(count: number, key: (i: string) => string): string[] {
  return Array.from({ length: count }, (_, i) => key(String(i).padStart(6, '0')));
}

it('lists the namespaces that have data, with a summary of their contents', async () => {
  await using conclave = await connectFresh();
  const { store } = conclave;
  const here = await namespaceHint(conclave);
  expect(here).toMatch(mentioning('conclave', ...store.endpoints));
  expect(here).not.toContain('--namespace');
  await fill(conclave, [
    ...['conclave/lock/a/1-1', 'foreign', '/registry/lock/a/b', 'team/b/session/0001', 'team/a/gate/x'],
    ...times(12, (i) => `shop/lock/orders%2F${i}/7d3a-1`),
    ...['shop/lock/orders%2F000000/7d3b-1', 'shop/queue/mails/job/1', 'shop/queue/mails/ready/5/1-1/1'],
  ]);
  expect(await namespaceHint(conclave)).toMatch(
    mentioning(here, 'shop (12 locks, 1 queue), team/a, team/b', '--namespace'),
  );
});

it('reads a bounded number of keys and no values, however many keys etcd has', async () => {
  await using conclave = await connectFresh();
  await fill(conclave, [
    ...times(1_000, (i) => `/registry/pods/${i}`),
    ...times(1_000, (i) => `conclave/config/${i}`),
    ...times(1_000, (i) => `a/lock/${i}/7d3a-1`),
    ...times(1_000, (i) => `a/queue/mails/job/${i}`),
    ...times(1_000, (i) => `b/session/${i}`),
    ...times(1_000, (i) => `without-any-slash-${i}`),
  ]);
  const txn = vi.spyOn(conclave.store, 'txn');
  expect(await namespaceHint(conclave)).toMatch(/\ba \(200\D+ locks, 1\D+ queues\), b\b/);
  expect(txn.mock.calls.length).toBeLessThanOrEqual(16);
  for (const read of txn.mock.calls.flatMap(([{ then = [] }]) => then))
    expect(read).toMatchObject({ keysOnly: true, limit: 200 });
});

it('names only the current namespace if the user cannot read the others', async () => {
  await using conclave = await connectFresh();
  const here = await namespaceHint(conclave);
  await fill(conclave, ['shop/gate/g']);
  vi.spyOn(conclave.store, 'txn').mockRejectedValue(new AuthError('permission denied'));
  expect(await namespaceHint(conclave)).toBe(here);
});

it('finds a namespace that has only results of once', async () => {
  await using conclave = await connectFresh();
  await fill(conclave, ['shop/once/migration']);
  expect(await namespaceHint(conclave)).toMatch(mentioning('shop', '--namespace'));
});
