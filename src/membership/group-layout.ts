import { decodeName, encodeName, folderPrefix } from '../base/keys.js';
import { Line } from '../line/line.js';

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

  /** Returns all members as a single wait queue, for reading and watching. */
  all(): Line {
    return new Line({ prefix: this.prefix, title: this.title });
  }

  /**
   * Returns the wait queue for one id.
   *
   * @throws TypeError, RangeError for an invalid id
   */
  lineOf(id: string): Line {
    const prefix = `${this.prefix}${encodeName(id)}/`;
    return new Line({ prefix, title: `member ${JSON.stringify(id)} of ${this.title}` });
  }

  /** Returns the id that a ticket key belongs to, or undefined for any other key. */
  idIn(key: string): string | undefined {
    const [id, ticket, ...others] = key.slice(this.prefix.length).split('/');
    return id && ticket && others.length === 0 ? decodeName(id) : undefined;
  }
}
