import { decodeName, encodeName, folderPrefix } from '../../base/keys.js';
import type { WaitQueue } from '../../core/wait-queue/wait-queue.js';
import { waitQueueOf } from '../../core/wait-queue/kinds.js';
import type { GroupLayout } from './group-layout.js';

/**
 * The key layout of a group's shards. Each shard is a mutex. The members that accept shards are candidates in
 * an election, and the leader writes the plan. These are ordinary named mutexes and elections, so all tools
 * for mutexes and elections work on them.
 */
export class ShardsLayout {
  readonly title: string;
  /** The number of shards. */
  readonly shards: number;
  /** The wait queue of members that accept shards. The oldest member is the planner. */
  readonly candidates: WaitQueue;
  /** The key of the latest plan, which assigns shards to members. */
  readonly planKey: string;
  readonly #namespace: string;
  readonly #name: string;

  constructor(namespace: string, group: GroupLayout, shards: number) {
    this.#namespace = namespace;
    this.#name = `${group.name}/shards`;
    this.shards = shards;
    this.title = `shards of ${group.title}`;
    this.candidates = waitQueueOf(namespace, 'election', this.#name);
    this.planKey = `${namespace}/shards/${encodeName(group.name)}`;
    this.waitQueueOf(shards); // throws if the name is too long
  }

  /** Returns the name of a shard's mutex. */
  nameOf(shard: number): string {
    return `${this.#name}/${shard}`;
  }

  /** Returns a shard's wait queue. The first ticket belongs to the owner. */
  waitQueueOf(shard: number): WaitQueue {
    return waitQueueOf(this.#namespace, 'mutex', this.nameOf(shard));
  }

  /** The common key prefix of all shard wait queues. Other mutexes may share it. */
  get waitQueuesPrefix(): string {
    return `${folderPrefix(this.#namespace, 'lock')}${encodeName(`${this.#name}/`)}`;
  }

  /** Returns the shard that a ticket key belongs to under any count, or undefined for any other key. */
  shardIn(key: string): number | undefined {
    const [name, ticket, ...others] = key.slice(this.waitQueuesPrefix.length).split('/');
    const text = name && ticket && others.length === 0 ? decodeName(name) : '';
    return /^(0|[1-9]\d*)$/.test(text) ? Number(text) : undefined;
  }
}
