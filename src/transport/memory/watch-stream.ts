import { compareBytes } from '../../base/bytes.js';
import type { KeyRange } from '../../store/model/operations.js';
import type { Header } from '../../store/model/results.js';
import type {
  Stream,
  StreamListener,
  TransportError,
  WatchCommand,
  WatchMessage,
  WatchRequest,
} from '../../store/transport.js';
import type { Mvcc } from './mvcc.js';
import { etcdError } from './etcd-error.js';
import { SendQueue } from './served-stream.js';
import { Watcher, type WatcherGroup } from './watcher.js';

/** The maximum number of revisions per message for a watch that starts at a past revision. */
const maxRevisionsPerMessage = 1000;

/** The watch id of a message that does not belong to any watch. */
const noWatch = -1n;

/**
 * The server side of a watch stream. It multiplexes any number of watches onto one ordered sequence of
 * messages.
 */
export class WatchStream implements Stream<WatchCommand> {
  readonly #store: Mvcc;
  readonly #group: WatcherGroup;
  readonly #header: (revision: bigint) => Header;
  readonly #sendQueue: SendQueue<WatchMessage>;
  /**
   * Includes watchers that ended because their start revision was compacted. Their ids stay in use until they
   * are canceled.
   */
  readonly #watchers = new Map<bigint, Watcher>();

  constructor(
    {
      store,
      watchers,
      header,
    }: { store: Mvcc; watchers: WatcherGroup; header: (revision: bigint) => Header },
    listener: StreamListener<WatchMessage>,
  ) {
    this.#store = store;
    this.#group = watchers;
    this.#header = header;
    this.#sendQueue = new SendQueue(listener);
  }

  send(command: WatchCommand): void {
    if (!this.#sendQueue.isOpen) return;
    switch (command.kind) {
      case 'create':
        return this.#create(command);
      case 'cancel':
        return this.#cancel(command.watchId);
      case 'progress':
        if (this.#isSynced()) this.#push({ watchId: noWatch });
    }
  }

  end(error: TransportError): void {
    this.#removeAll();
    this.#sendQueue.end(error);
  }

  close(): void {
    this.#removeAll();
    this.#sendQueue.close();
  }

  #create(command: WatchRequest): void {
    const request = { ...command, range: watchedRange(command.range) };
    const { watchId } = request;
    const cancelReason = this.#rejectionReason(request);
    if (cancelReason !== undefined) {
      this.#push({ watchId: noWatch, created: true, canceled: true, cancelReason });
      return;
    }
    this.#push({ watchId, created: true });

    const next = this.#store.revision + 1n;
    const start = request.startRevision === 0n ? next : request.startRevision;
    const watcher = new Watcher(request, start, this.#store, (events, revision) =>
      this.#push({ watchId, events }, revision),
    );
    this.#watchers.set(watchId, watcher);
    const { compactedRevision } = this.#store;
    if (start < next && start < compactedRevision) {
      this.#push({ watchId, canceled: true, compactRevision: compactedRevision }, 0n);
      return;
    }
    this.#catchUp(watcher);
    this.#group.add(watcher);
  }

  #rejectionReason({ watchId, startRevision, range: { key, end } }: WatchRequest): string | undefined {
    if (startRevision < 0n) return etcdError('compacted').detail;
    const isFromKey = end?.length === 1 && end[0] === 0;
    if (end !== undefined && end.length > 0 && !isFromKey && compareBytes(key, end) >= 0)
      return 'mvcc: watcher range is empty';
    if (this.#watchers.has(watchId)) return 'mvcc: duplicate watch ID provided on the WatchStream';
    return undefined;
  }

  /** Delivers the changes between the watcher's start revision and the current revision. */
  #catchUp(watcher: Watcher): void {
    const missed = this.#store
      .changesSince(watcher.startRevision)
      .map((changes) => changes.filter((change) => watcher.wants(change)))
      .filter((changes) => changes.length > 0);
    for (let i = 0; i < missed.length; i += maxRevisionsPerMessage)
      watcher.accept(missed.slice(i, i + maxRevisionsPerMessage).flat(), this.#store.revision);
  }

  #cancel(watchId: bigint): void {
    const watcher = this.#watchers.get(watchId);
    if (watcher === undefined) return; // etcd does not respond either
    this.#group.remove(watcher);
    this.#watchers.delete(watchId);
    this.#push({ watchId, canceled: true });
  }

  /**
   * etcd reports progress only if all watches are synced, which means that none starts at a future or
   * compacted revision.
   */
  #isSynced(): boolean {
    const watchers = [...this.#watchers.values()];
    const { revision } = this.#store;
    return (
      watchers.length > 0 && watchers.every((each) => this.#group.has(each) && !each.waitsBeyond(revision))
    );
  }

  #removeAll(): void {
    for (const watcher of this.#watchers.values()) this.#group.remove(watcher);
    this.#watchers.clear();
  }

  #push(message: Partial<WatchMessage> & { watchId: bigint }, revision: bigint = this.#store.revision): void {
    this.#sendQueue.push({
      header: this.#header(revision),
      created: false,
      canceled: false,
      cancelReason: '',
      compactRevision: 0n,
      events: [],
      ...message,
    });
  }
}

/** A read rejects an empty key, but a watch treats it as the smallest key. */
function watchedRange(range: KeyRange): KeyRange {
  return range.key.length === 0 ? { ...range, key: new Uint8Array(1) } : range;
}
