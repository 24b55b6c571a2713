import { setTimeout as delay } from 'node:timers/promises';
import type { Cluster } from './cluster.js';

/**
 * Removes a member from its cluster, and adds a new one at the same addresses. Resolves when the new member
 * is serving.
 */
export async function replaceMember(cluster: Cluster, index: number): Promise<void> {
  const others = cluster.endpoints.filter((_, i) => i !== index);
  const etcdctl = (...words: string[]): Promise<string> =>
    cluster.etcdctl('member', ...words, `--endpoints=${others.join(',')}`);
  /** Returns the id, state, name and peer address of each member. */
  const list = async (): Promise<string[][]> =>
    (await etcdctl('list')).split('\n').map((line) => line.split(', '));
  const name = `m${index}`;
  const [id = '', , , peer = ''] = (await withRetries(list)).find(([, , each]) => each === name) ?? [];
  await withRetries(async () => {
    if ((await list()).some(([each]) => each === id)) await etcdctl('remove', id);
  });
  await cluster.kill(index); // it would exit on its own, but only eventually
  await withRetries(async () => {
    if (!(await list()).some(([, , , each]) => each === peer))
      await etcdctl('add', name, `--peer-urls=${peer}`);
  });
  await cluster.startFresh(index);
}

/**
 * Retries a membership change, which etcd rejects during an election or while it is unsure that its peers are
 * healthy.
 */
async function withRetries<T>(change: () => Promise<T>): Promise<T> {
  for (let tries = 1; ; tries++) {
    try {
      return await change();
    } catch (error) {
      if (tries === 40) throw error;
      await delay(250);
    }
  }
}
