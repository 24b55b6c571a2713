import { whenAborted } from '../../base/cancellation.js';
import type { Runtime, Timer } from '../../base/runtime.js';
import type { StoreEvent } from '../../store/model/results.js';
import type { WatchMessage } from '../../store/transport.js';
import type { Engine } from '../../transport/memory/engine.js';
import {
  type Event,
  Event_EventType as EventType,
  type Watch,
  type WatchCreateRequest,
  WatchCreateRequest_FilterType as FilterType,
  type WatchRequest,
  type WatchResponse,
} from '../etcd-api.js';
import type { Encodable, RpcCaller, Requests, Service } from '../rpc.js';
import { keyRange } from './key-range.js';

type Response = Encodable<WatchResponse>;

const excludedEvents: Readonly<Record<number, StoreEvent['type']>> = {
  [FilterType.NOPUT]: 'put',
  [FilterType.NODELETE]: 'delete',
};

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

export function watchService(engine: Engine, settings: WatchSettings): Service<Watch> {
  return { watch: (caller) => new Watches(engine, settings, caller) };
}

/** The watches of one stream. */
class Watches implements Requests<WatchRequest> {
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

  message({ requestUnion: request }: WatchRequest): void {
    if (request.case === 'createRequest') {
      this.#create(request.value);
    } else if (request.case === 'cancelRequest') {
      this.#open.delete(request.value.watchId);
      this.#stream.send({ kind: 'cancel', watchId: request.value.watchId });
    } else if (request.case === 'progressRequest') {
      this.#stream.send({ kind: 'progress' });
    }
  }

  /** Keeps the stream open, because a client that has finished sending may still be listening. */
  end(): void {}

  #create(request: WatchCreateRequest): void {
    const watchId = request.watchId === 0n ? this.#freeId() : request.watchId;
    if (!this.#open.has(watchId))
      this.#open.set(watchId, {
        startRevision: request.startRevision,
        allowsFragments: request.fragment,
        wantsProgress: request.progressNotify,
        isIdle: true,
      });
    this.#stream.send({
      kind: 'create',
      watchId,
      range: keyRange(request),
      startRevision: request.startRevision,
      prevKv: request.prevKv,
      exclude: request.filters.flatMap((filter) => excludedEvents[filter] ?? []),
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
        watchId: message.watchId,
        created: message.created,
        canceled: message.canceled,
        compactRevision: message.compactRevision,
        cancelReason: message.cancelReason,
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
        this.#caller.send({ header, watchId });
      watch.isIdle = true;
    }
  }

  #close(): void {
    this.#progress.cancel();
    this.#stream.close();
  }
}

function toEventMessage({ type, kv, prevKv }: StoreEvent): Encodable<Event> {
  return { type: type === 'put' ? EventType.PUT : EventType.DELETE, kv, prevKv };
}

function sizeOf({ kv, prevKv }: StoreEvent): number {
  return [kv, prevKv].reduce(
    (size, each) => size + (each ? each.key.length + each.value.length + otherBytes : 0),
    0,
  );
}

/** The maximum encoded size of a pair's numeric fields. */
const otherBytes = 64;
