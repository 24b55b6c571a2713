import { whenAborted } from '../../base/cancellation.js';
import type { Runtime, Timer } from '../../base/runtime.js';
import type { StoreEvent } from '../../store/model/results.js';
import type { WatchMessage } from '../../store/transport.js';
import type { Engine } from '../../transport/memory/engine.js';
import {
  bool,
  bytes,
  int64,
  list,
  Message,
  nested,
  type EncodableOf,
  text,
  type ValuesOf,
  enumField,
  enumList,
} from '../message.js';
import { type RpcCaller, type Requests, type Rpc, stream } from '../rpc.js';
import { EmptyRequest, header, keyRange, keyValue } from './responses.js';

const Event = new Message({
  type: enumField(1, ['PUT', 'DELETE']),
  kv: keyValue(2),
  prev_kv: keyValue(3),
});

const WatchCreateRequest = new Message({
  key: bytes(1),
  range_end: bytes(2),
  start_revision: int64(3),
  progress_notify: bool(4),
  filters: enumList(5, ['NOPUT', 'NODELETE']),
  prev_kv: bool(6),
  watch_id: int64(7),
  fragment: bool(8),
});

const WatchCancelRequest = new Message({ watch_id: int64(1) });

/** A protobuf `oneof`. */
const WatchRequest = new Message({
  create_request: nested(1, () => WatchCreateRequest),
  cancel_request: nested(2, () => WatchCancelRequest),
  progress_request: nested(3, () => EmptyRequest),
});

const WatchResponse = new Message({
  header,
  watch_id: int64(2),
  created: bool(3),
  canceled: bool(4),
  compact_revision: int64(5),
  cancel_reason: text(6),
  fragment: bool(7),
  events: list(nested(11, () => Event)),
});

type Response = EncodableOf<typeof WatchResponse>;
type Request = ValuesOf<typeof WatchRequest>;
type CreateRequest = ValuesOf<typeof WatchCreateRequest>;

interface OpenWatch {
  readonly startRevision: bigint;
  readonly allowsFragments: boolean;
  wantsProgress: boolean;
  /** Whether no event was sent since the last progress interval. */
  isIdle: boolean;
}

export interface WatchSettings {
  readonly runtime: Runtime;
  /** The interval between progress notifications for an idle watch that requests them. */
  readonly progressNotifyMs: number;
  /** Responses larger than this are fragmented for watches that allow it. */
  readonly fragmentBytes: number;
}

export function watchService(engine: Engine, settings: WatchSettings): readonly Rpc[] {
  return [
    stream(
      {
        path: '/etcdserverpb.Watch/Watch',
        httpPaths: ['/v3/watch'],
        request: WatchRequest,
        response: WatchResponse,
      },
      (caller) => new Watches(engine, settings, caller),
    ),
  ];
}

/** The watches of one stream. */
class Watches implements Requests<Request> {
  readonly #engine: Engine;
  readonly #settings: WatchSettings;
  readonly #caller: RpcCaller<Response>;
  readonly #stream: ReturnType<Engine['watchStream']>;
  readonly #open = new Map<bigint, OpenWatch>();
  #nextId = 0n;
  /** As in etcd, the progress interval starts with the stream, not with its first watch. */
  #progress: Timer;

  constructor(engine: Engine, settings: WatchSettings, caller: RpcCaller<Response>) {
    this.#engine = engine;
    this.#settings = settings;
    this.#caller = caller;
    this.#progress = this.#scheduleProgress();
    this.#stream = engine.watchStream({
      message: (message) => this.#forward(message),
      ended: (error) => {
        this.#progress.cancel();
        caller.end(error);
      },
    });
    whenAborted(caller.signal, () => this.#close());
  }

  message({ create_request: create, cancel_request: cancel, progress_request: progress }: Request): void {
    if (create) {
      this.#create(create);
    } else if (cancel) {
      this.#open.delete(cancel.watch_id);
      this.#stream.send({ kind: 'cancel', watchId: cancel.watch_id });
    } else if (progress) {
      this.#stream.send({ kind: 'progress' });
    }
  }

  /** Keeps the stream open, because a client that has finished sending may still be listening. */
  end(): void {}

  #create(request: CreateRequest): void {
    const watchId = request.watch_id === 0n ? this.#freeId() : request.watch_id;
    if (!this.#open.has(watchId))
      this.#open.set(watchId, {
        startRevision: request.start_revision,
        allowsFragments: request.fragment,
        wantsProgress: request.progress_notify,
        isIdle: true,
      });
    this.#stream.send({
      kind: 'create',
      watchId,
      range: keyRange(request),
      startRevision: request.start_revision,
      prevKv: request.prev_kv,
      exclude: request.filters.map((filter) => (filter === 'NOPUT' ? 'put' : 'delete')),
    });
  }

  #freeId(): bigint {
    while (this.#open.has(this.#nextId)) this.#nextId++;
    const id = this.#nextId;
    this.#nextId++;
    return id;
  }

  #forward(message: WatchMessage): void {
    const watch = this.#open.get(message.watchId);
    if (watch) {
      watch.isIdle &&= message.events.length === 0;
      watch.wantsProgress &&= !message.canceled;
    }
    const fragments = watch?.allowsFragments ? this.#fragments(message.events) : [message.events];
    fragments.forEach((events, i) =>
      this.#caller.send({
        header: message.header,
        watch_id: message.watchId,
        created: message.created,
        canceled: message.canceled,
        compact_revision: message.compactRevision,
        cancel_reason: message.cancelReason,
        events: events.map(toEventMessage),
        fragment: i < fragments.length - 1,
      }),
    );
  }

  /** Splits events into fragments that are as large as the limit allows. A single event is never split. */
  #fragments(events: readonly StoreEvent[]): readonly (readonly StoreEvent[])[] {
    const fragments: StoreEvent[][] = [[]];
    let bytes = 0;
    for (const event of events) {
      const size = sizeOf(event);
      if (bytes > 0 && bytes + size >= this.#settings.fragmentBytes) {
        fragments.push([]);
        bytes = 0;
      }
      fragments.at(-1)?.push(event);
      bytes += size;
    }
    return fragments;
  }

  #scheduleProgress(): Timer {
    const { runtime, progressNotifyMs } = this.#settings;
    return runtime.setTimer(progressNotifyMs, () => this.#notifyProgress(), { background: true });
  }

  #notifyProgress(): void {
    this.#progress = this.#scheduleProgress();
    const { header } = this.#engine.execute('status', {});
    for (const [watchId, watch] of this.#open) {
      if (watch.wantsProgress && watch.isIdle && watch.startRevision <= header.revision)
        this.#caller.send({ header, watch_id: watchId });
      watch.isIdle = true;
    }
  }

  #close(): void {
    this.#progress.cancel();
    this.#stream.close();
  }
}

function toEventMessage({ type, kv, prevKv }: StoreEvent): EncodableOf<typeof Event> {
  return {
    type: type === 'put' ? 'PUT' : 'DELETE',
    kv,
    prev_kv: prevKv,
  };
}

function sizeOf({ kv, prevKv }: StoreEvent): number {
  return [kv, prevKv].reduce(
    (size, each) => size + (each ? each.key.length + each.value.length + otherBytes : 0),
    0,
  );
}

/** The maximum encoded size of a pair's numeric fields. */
const otherBytes = 64;
