import { extendedLeaseIn } from '../../session/open-lease.js';
import type { KeyValue } from '../../store/model/results.js';
import type { Standing } from './lines.js';
import type { Entry, NamespaceCopy } from '../cache/namespace-cache.js';

/** The lease of an extension, and the lease of the session that it extends. */
type Extension = readonly [lease: bigint, session: bigint];

/** Caches the parsed session keys. An entry is a new object after each change. */
const known = new WeakMap<Entry, readonly Extension[]>();

/** The sessions of a namespace. An extension (see `Session.extend`) counts as the session that it extends. */
export class Sessions {
  readonly count: number;
  readonly #extended: ReadonlyMap<bigint, bigint>;

  constructor({ folders: { session } }: NamespaceCopy) {
    this.#extended = new Map([...session.values()].flatMap(extensionsIn));
    this.count = session.size - this.#extended.size;
  }

  /** Returns the wait queue with each ticket's lease replaced by the lease of its session. */
  attribute(line: Standing): Standing {
    if (this.#extended.size === 0) return line;
    const toSession = (ticket: KeyValue): KeyValue => {
      const lease = this.#extended.get(ticket.lease);
      return lease === undefined ? ticket : { ...ticket, lease };
    };
    return { ...line, holders: line.holders.map(toSession), waiters: line.waiters.map(toSession) };
  }
}

function extensionsIn(entry: Entry): readonly Extension[] {
  const extensions =
    known.get(entry) ??
    [...entry.kvs.values()].flatMap((kv): Extension[] => {
      const session = extendedLeaseIn(kv);
      return session === undefined ? [] : [[kv.lease, session]];
    });
  known.set(entry, extensions);
  return extensions;
}
