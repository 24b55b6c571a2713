import { decodeName, encodeName, folderPrefix } from '../../base/keys.js';
import { WaitQueue } from '../../core/wait-queue/wait-queue.js';
import { type KeyRange, prefix } from '../../store/model/operations.js';

/** The key layout of a group. Each id has its own wait queue, and the oldest ticket in it is the member. */
export class GroupLayout {
  readonly name: string;
  /** The name used in messages. */
  readonly title: string;
  readonly prefix: string;

  /** @throws TypeError, RangeError for an invalid name */
  constructor(namespace: string, name: string) {
    this.prefix = `${folderPrefix(namespace, 'group')}${encodeName(name)}/`;
    this.name = name;
    this.title = `group ${JSON.stringify(name)}`;
  }

  /** The range of the tickets of all ids. */
  get range(): KeyRange {
    return prefix(this.prefix);
  }

  /**
   * Returns the wait queue for one id. It reuses no ticket names, because watchers identify a member by its key.
   *
   * @throws TypeError, RangeError for an invalid id
   */
  waitQueueOf(id: string): WaitQueue {
    const prefix = `${this.prefix}${encodeName(id)}/`;
    return new WaitQueue({ prefix, title: `member ${JSON.stringify(id)} of ${this.title}` });
  }

  /** Returns the id that a ticket key belongs to, or undefined for any other key. */
  idIn(key: string): string | undefined {
    const [id, ticket, ...others] = key.slice(this.prefix.length).split('/');
    return id && ticket && others.length === 0 ? decodeName(id) : undefined;
  }
}
