import { Engine } from '../../../src/transport/memory/engine.js';
import type { StoreEvent } from '../../../src/store/model/results.js';
import {
  type Stream,
  type StreamListener,
  TransportError,
  type WatchCommand,
  type WatchMessage,
} from '../../../src/store/transport.js';
import { ManualRuntime } from '../../support/fixtures/manual-runtime.js';

export function open(): { engine: Engine; runtime: ManualRuntime } {
  const runtime = new ManualRuntime();
  return { engine: new Engine({ runtime }), runtime };
}

/** Records what a stream delivers. */
export class Inbox<Message> implements StreamListener<Message> {
  readonly messages: Message[] = [];
  readonly errors: TransportError[] = [];

  message(message: Message): void {
    this.messages.push(message);
  }

  ended(error: TransportError): void {
    this.errors.push(error);
  }
}

/** Resolves after all work that does not depend on the clock has run. */
export const settled = (): Promise<void> => new Promise((resolve) => setImmediate(resolve));

/** Returns the status and message with which the engine rejects a request. */
export function rejectionOf(request: () => unknown): string {
  try {
    request();
  } catch (error) {
    if (error instanceof TransportError) return error.message;
    throw error;
  }
  throw new Error('was not refused');
}

type CreateOptions = Partial<Omit<Extract<WatchCommand, { kind: 'create' }>, 'kind' | 'range'>>;

/** A watch stream on an engine, with the messages that it delivered. */
export class TestWatch {
  readonly inbox: Inbox<WatchMessage> = new Inbox();
  readonly stream: Stream<WatchCommand>;

  constructor(engine: Engine) {
    this.stream = engine.watchStream(this.inbox);
  }

  create(range: Extract<WatchCommand, { kind: 'create' }>['range'], options: CreateOptions = {}): this {
    this.stream.send({
      kind: 'create',
      watchId: 1n,
      range,
      startRevision: 0n,
      prevKv: false,
      exclude: [],
      ...options,
    });
    return this;
  }

  /** The events as strings (revision, type, key, value), in one list per message. */
  get events(): string[][] {
    return this.inbox.messages
      .filter(({ events }) => events.length > 0)
      .map(({ events }) => events.map(textOf));
  }
}

export function textOf({ type, kv, prevKv }: StoreEvent): string {
  const text = `${kv.modRevision} ${type} ${Buffer.from(kv.key).toString()}`;
  const value = type === 'put' ? `=${Buffer.from(kv.value).toString()}` : '';
  return `${text}${value}${prevKv === undefined ? '' : ` was ${Buffer.from(prevKv.value).toString()}`}`;
}
