import { once, setMaxListeners } from 'node:events';
import {
  createServer,
  type Http2Server,
  type ServerHttp2Session,
  type ServerHttp2Stream,
  type ServerOptions,
} from 'node:http2';
import type { AddressInfo } from 'node:net';

import { describe, expect, it, onTestFinished } from 'vitest';

import { get, put } from '../../../src/store/model/operations.js';
import { ManualRuntime } from '../../store/manual-runtime.js';
import { eventually } from '../../support/eventually.js';
import { Proxy } from '../../support/rig/proxy.js';
import { Client } from './fixture.js';

const noResetLimit = { streamResetBurst: 2 ** 32 - 1, streamResetRate: 2 ** 32 - 1 };
/** The time after which a client that has used up its burst may reset one more stream. */
const nextResetMs = 34;

/** A server that responds only when the test does. */
class Stub {
  readonly sessions: ServerHttp2Session[] = [];
  /** The streams of puts, and those of all other calls. */
  readonly writes: ServerHttp2Stream[] = [];
  readonly others: ServerHttp2Stream[] = [];
  readonly #server: Http2Server;

  private constructor(options: ServerOptions) {
    this.#server = createServer({ maxSessionMemory: 1_000, ...options });
    this.#server.on('session', (session) => this.sessions.push(session.on('error', () => {})));
    this.#server.on('stream', (stream: ServerHttp2Stream, headers) => {
      stream.on('error', () => {}).resume();
      (headers[':path']?.endsWith('/Put') ? this.writes : this.others).push(stream);
    });
  }

  static async start(options: ServerOptions = {}): Promise<Stub> {
    const stub = new Stub(options);
    await once(stub.#server.listen(0, '127.0.0.1'), 'listening');
    onTestFinished(() => {
      for (const session of stub.sessions) session.destroy();
      stub.#server.close();
    });
    return stub;
  }

  get endpoint(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** Waits until a list has `count` streams, and removes them from it. */
  async receive(streams: ServerHttp2Stream[], count: number): Promise<ServerHttp2Stream[]> {
    while (streams.length < count) await once(this.#server, 'stream');
    return streams.splice(0, count);
  }

  async respondToWrite(): Promise<void> {
    (await this.receive(this.writes, 1)).forEach(respond);
  }
}

function respond(stream: ServerHttp2Stream): void {
  if (stream.closed) return;
  stream.respond({ ':status': 200, 'content-type': 'application/grpc' }, { waitForTrailers: true });
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': 0 }));
  stream.end(Buffer.from([0, 0, 0, 0, 4, 0x0a, 2, 0x18, 1])); // a header with revision 1
}

async function respondAndWait(streams: readonly ServerHttp2Stream[]): Promise<void> {
  streams.forEach(respond);
  await Promise.all(streams.map((stream) => once(stream, 'close')));
}

type Start = (etcd: Client, signal: AbortSignal) => void;

const startRead: Start = (etcd, signal) => void etcd.failure('get', get('k'), signal);
const startWatch: Start = (etcd, signal) => {
  const { stream } = etcd.watch();
  signal.addEventListener('abort', () => stream.close());
};
const status = (etcd: Client, signal: AbortSignal): Promise<unknown> =>
  etcd.transport.admin.unary(etcd.endpoint, 'maintenance.status', {}, { signal, requireLeader: false });
const startStatus: Start = (etcd, signal) => void status(etcd, signal).catch(() => {});

/** Starts calls, and returns the function that aborts them all. */
function startMany(etcd: Client, count: number, start = startRead): () => void {
  const controller = new AbortController();
  setMaxListeners(0, controller.signal);
  for (let i = 0; i < count; i++) start(etcd, controller.signal);
  return () => controller.abort();
}

describe('aborting 6,000 calls whose responses are in transit', () => {
  async function abortInTransit(stub: Stub, etcd: Client, start: Start): Promise<void> {
    for (let aborted = 0; aborted < 6_000; aborted += 500) {
      const abort = startMany(etcd, 500, start);
      (await stub.receive(stub.others, 500)).forEach(respond);
      abort();
    }
  }

  async function distant(stub: Stub): Promise<Proxy> {
    const proxy = await Proxy.start(stub.endpoint);
    await proxy.set({ kind: 'delay', delayMs: 10 });
    return proxy;
  }

  it.each([
    ['reads', 'has no limit on resets', startRead, noResetLimit],
    ['reads', 'limits resets', startRead, {}],
    ['watch streams', 'has no limit on resets', startWatch, noResetLimit],
  ])('fails no write, for %s on a server that %s', async (_, __, start, options) => {
    const stub = await Stub.start(options);
    await using proxy = await distant(stub);
    await using etcd = new Client(proxy.endpoint, { runtime: new ManualRuntime() });
    const write = etcd.call('put', put('k', 'v'));

    await Promise.race([write, abortInTransit(stub, etcd, start).then(() => stub.respondToWrite())]);

    expect((await write).header.revision).toBe(1n);
    expect(stub.sessions).toHaveLength(1);
  });

  it('fails no administration call, and leaves no connection open', async () => {
    const stub = await Stub.start(noResetLimit);
    await using proxy = await distant(stub);
    await using etcd = new Client(proxy.endpoint);
    const call = status(etcd, new AbortController().signal);
    const slow = await stub.receive(stub.others, 1);

    await Promise.race([call, abortInTransit(stub, etcd, startStatus)]);
    slow.forEach(respond);

    await expect(call).resolves.toMatchObject({ header: { revision: 1n } });
    await eventually(() => expect(proxy.connections).toBe(0));
  });

  it('fails no administration call if all of them are in flight together', async () => {
    const stub = await Stub.start();
    await using proxy = await Proxy.start(stub.endpoint);
    await using etcd = new Client(proxy.endpoint);
    const call = status(etcd, new AbortController().signal);
    const slow = await stub.receive(stub.others, 1);
    const aborts: (() => void)[] = [];
    const batches: ServerHttp2Stream[][] = [];
    while (batches.length < 12) {
      aborts.push(startMany(etcd, 500, startStatus));
      batches.push(await stub.receive(stub.others, 500));
    }
    await proxy.set('mute-requests'); // every response crosses its reset

    for (const abort of aborts) abort();
    const respondToAll = async (): Promise<void> => {
      for (const batch of batches) await respondAndWait(batch);
      slow.forEach(respond);
    };
    await Promise.race([call, respondToAll()]);

    await expect(call).resolves.toMatchObject({ header: { revision: 1n } });
  });
});

describe('after a burst of aborts on a server that hangs,', () => {
  async function afterBurst() {
    const stub = await Stub.start();
    const clock = new ManualRuntime();
    const etcd = new Client(stub.endpoint, { runtime: clock });
    onTestFinished(() => etcd.transport.close());
    /** Aborts reads once the server has received them, and returns their streams. */
    const abortReads = async (count: number): Promise<ServerHttp2Stream[]> => {
      const abort = startMany(etcd, count);
      const streams = await stub.receive(stub.others, count);
      abort();
      return streams;
    };
    await abortReads(500);
    return { stub, clock, etcd, abortReads };
  }

  it('an endless response is reset next, because short ones end by themselves', async () => {
    const { stub, clock, abortReads } = await afterBurst();
    const [endless, ...short] = (await abortReads(100)).reverse();
    endless!.respond({ ':status': 200, 'content-type': 'application/grpc' });
    await new Promise((resolve) => endless!.write(Buffer.alloc(20_000_000), resolve)); // more than the window
    await respondAndWait(short);
    await new Promise((resolve) => stub.sessions[0]!.ping(resolve));
    expect(endless!.closed).toBe(false);

    await clock.advance(nextResetMs);

    await eventually(() => expect(endless!.closed).toBe(true));
  });

  it('a connection that stays clogged is replaced, and closes after its last call', async () => {
    const { stub, clock, etcd, abortReads } = await afterBurst();
    const earlier = etcd.call('put', put('k', 'v'));
    await abortReads(1_000);

    await clock.advance(1_000 + nextResetMs);
    const later = etcd.call('put', put('k', 'v'));
    (await stub.receive(stub.writes, 2)).forEach(respond);

    await Promise.all([earlier, later]);
    await eventually(() => expect(stub.sessions.map(({ destroyed }) => destroyed)).toEqual([true, false]));
  });

  it('abandoned streams do not keep the process alive', async () => {
    const { stub, abortReads } = await afterBurst();
    await new Promise((resolve) => stub.sessions[0]!.ping(resolve));
    const sockets = (): number =>
      process.getActiveResourcesInfo().filter((name) => name === 'TCPSocketWrap').length;
    const idle = sockets();

    const streams = await abortReads(10);
    await new Promise((resolve) => stub.sessions[0]!.ping(resolve));

    expect(streams.filter(({ closed }) => closed)).toHaveLength(0);
    expect(sockets()).toBe(idle);
  });
});
