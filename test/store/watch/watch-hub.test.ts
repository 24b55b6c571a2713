import { Reporter } from '../../../src/base/reporter.js';
import { toText } from '../../../src/base/bytes.js';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { AuthError, ClosedError, CompactedError, type ConclaveError } from '../../../src/base/errors.js';
import { Endpoints } from '../../../src/store/request/endpoints.js';
import { HighWater } from '../../../src/store/request/high-water.js';
import { prefix, toRange } from '../../../src/store/model/operations.js';
import type { StoreEvent } from '../../../src/store/model/results.js';
import type { Watch } from '../../../src/store/watch/watch.js';
import { WatchHub } from '../../../src/store/watch/watch-hub.js';
import { TransportError, type WatchRequest } from '../../../src/store/transport.js';
import { collectWarnings } from '../../support/warnings.js';
import { ManualRuntime } from '../manual-runtime.js';
import { header, neverSent, put, ScriptedTransport, type WatchStream } from '../scripted-transport.js';

let runtime: ManualRuntime;
let transport: ScriptedTransport;
let endpoints: Endpoints;
let highWater: HighWater;
let hub: WatchHub;

beforeEach(() => {
  runtime = new ManualRuntime();
  transport = new ScriptedTransport('a', 'b', 'c');
  endpoints = new Endpoints(runtime, transport.endpoints);
  highWater = new HighWater(new Reporter());
  hub = new WatchHub({ transport, runtime, reporter: new Reporter(), endpoints, highWater }, 1_000);
});

afterEach(() => {
  hub.close();
  expect(runtime.pendingTimers, 'timers left').toBe(0);
  expect(
    transport.watchStreams.every(({ isClosed }) => isClosed),
    'streams left',
  ).toBe(true);
});

const stream = (): WatchStream => transport.watchStreams.at(-1)!;
const contacted = (): string[] => transport.watchStreams.map(({ endpoint }) => endpoint);

interface Seen {
  readonly watch: Watch;
  readonly log: (string | bigint)[];
  readonly events: StoreEvent[];
  error?: ConclaveError;
  onEvents: () => void;
  onEnded: () => void;
  onProgress: () => void;
  onCreated: () => void;
}

function watch(key: string, startRevision = 0n): Seen {
  const seen: Omit<Seen, 'watch'> & { watch?: Watch } = {
    log: [],
    events: [],
    onEvents: () => {},
    onEnded: () => {},
    onProgress: () => {},
    onCreated: () => {},
  };
  seen.watch = hub.open(
    { range: toRange(key), startRevision, prevKv: false, exclude: [] },
    {
      created: (revision) => {
        seen.log.push(`created ${revision}`);
        seen.onCreated();
      },
      events: (revision, events) => {
        seen.log.push(revision);
        for (const event of events) seen.events.push(event);
        seen.onEvents();
      },
      progress: (revision) => {
        seen.log.push(`progress ${revision}`);
        seen.onProgress();
      },
      ended: (error) => {
        seen.log.push('ended');
        seen.error = error;
        seen.onEnded();
      },
    },
  );
  return seen as Seen;
}

/** Breaks the current stream and waits for its replacement. */
async function breakAndReconnect(): Promise<void> {
  stream().end();
  await runtime.advance(0);
}

const startOf = (key: string): bigint | undefined =>
  stream().creates.findLast(({ watchId }) => watchId === stream().idOf(key))?.startRevision;

describe('a watch', () => {
  it('never calls its listener synchronously from open()', () => {
    expect(watch('k').log).toEqual([]);
  });

  it('resumes after the last event, not after a header or progress notification', async () => {
    const { log } = watch('k');
    stream().created('k', 10n);
    stream().puts('k', 12n);
    stream().emit({ header: header(90n) });
    stream().emit({ watchId: stream().idOf('k'), header: header(95n) });
    await breakAndReconnect();
    expect(startOf('k')).toBe(13n);
    stream().created('k', 99n);
    await breakAndReconnect();
    expect(startOf('k')).toBe(13n);
    expect(log).toEqual(['created 10', 12n, 'progress 90']);
    expect(contacted()).toEqual(['a', 'b', 'c']);
  });

  it('without a start revision resumes after the revision at which it was created', async () => {
    const { watch: opened } = watch('k');
    expect([startOf('k'), opened.nextRevision]).toEqual([0n, 0n]);
    await breakAndReconnect();
    expect(startOf('k'), 'etcd has not responded').toBe(0n);
    stream().created('k', 10n);
    await breakAndReconnect();
    expect([startOf('k'), opened.nextRevision]).toEqual([11n, 11n]);
  });

  it("with a start revision resumes there until an event arrives, regardless of the member's revision", async () => {
    watch('k', 5n);
    stream().created('k', 10n);
    await breakAndReconnect();
    expect(startOf('k')).toBe(5n);
  });

  it('reports its creation only once', async () => {
    const { log } = watch('k');
    await breakAndReconnect();
    stream().created('k', 10n);
    await breakAndReconnect();
    stream().created('k', 12n);
    expect(log).toEqual(['created 10']);
  });

  it('handles a revision of any size', () => {
    const { log, events } = watch('k');
    stream().created('k', 10n);
    stream().emit({
      watchId: stream().idOf('k'),
      events: Array.from({ length: 200_000 }, () => put('k', 11n)),
    });
    expect(log).toEqual(['created 10', 11n]);
    expect(events).toHaveLength(200_000);
  });

  it('delivers the revisions of one message separately', () => {
    const { log } = watch('k');
    stream().created('k', 10n);
    stream().puts('k', 11n, 11n, 12n, 15n);
    expect(log).toEqual(['created 10', 11n, 12n, 15n]);
  });

  it('drops duplicate events and events from before its start', async () => {
    const { log } = watch('k');
    stream().created('k', 10n);
    stream().puts('k', 10n, 11n);
    await breakAndReconnect();
    stream().created('k', 12n);
    stream().puts('k', 9n, 10n, 11n, 12n);
    stream().puts('k', 12n);
    expect(log).toEqual(['created 10', 11n, 12n]);
  });

  it('ignores messages from an old stream or for its old watch id', async () => {
    const { log } = watch('k');
    const old = stream();
    old.created('k', 10n);
    old.end();
    await runtime.advance(0);
    old.puts('k', 11n);
    old.end();
    old.reject('late');
    stream().created('k', 10n);
    stream().emit({ watchId: old.idOf('k'), events: [put('k', 12n)] });
    stream().emit({ watchId: old.idOf('k'), canceled: true, compactRevision: 99n });
    old.emit({ header: header(50n) });
    expect(log).toEqual(['created 10']);
    stream().puts('k', 13n);
    expect(log).toEqual(['created 10', 13n]);
    await runtime.advance(0);
    expect(contacted()).toEqual(['a', 'b']);
    expect(stream().idOf('k')).not.toBe(old.idOf('k'));
  });

  it('fails with CompactedError if its start revision is compacted', () => {
    const [gone, other] = [watch('k', 3n), watch('other')];
    stream().emit({ watchId: stream().idOf('k'), canceled: true, compactRevision: 20n });
    expect(gone.error).toBeInstanceOf(CompactedError);
    expect(gone.error).toMatchObject({ compactRevision: 20n });
    expect(stream().commands.at(-1), 'otherwise etcd would stop reporting progress').toMatchObject({
      kind: 'cancel',
    });
    stream().created('other', 30n);
    stream().puts('k', 31n);
    expect([gone.log, other.log]).toEqual([['ended'], ['created 30']]);
    expect(contacted()).toEqual(['a']);
  });

  it('notifies the server when canceled, and delivers nothing afterward', () => {
    const [one, other] = [watch('k'), watch('other')];
    const watchId = stream().idOf('k');
    one.watch.cancel();
    one.watch.cancel();
    expect(stream().commands.filter(({ kind }) => kind === 'cancel')).toEqual([{ kind: 'cancel', watchId }]);
    stream().created('k', 10n);
    stream().puts('k', 11n);
    stream().emit({ watchId, canceled: true });
    stream().emit({});
    hub.close();
    expect(one.log).toEqual([]);
    expect(other.log).toEqual(['ended']);
  });

  it('that cancels itself in an event callback skips the rest of the message and keeps its next revision', () => {
    const seen = watch('k');
    stream().created('k', 10n);
    seen.onEvents = () => seen.watch.cancel();
    stream().puts('k', 11n, 12n);
    expect(seen.log).toEqual(['created 10', 11n]);
    expect(seen.watch.nextRevision).toBe(12n);
  });

  it('that cancels itself in the created callback receives no events', () => {
    const seen = watch('k');
    seen.onCreated = () => seen.watch.cancel();
    stream().emit({
      watchId: stream().idOf('k'),
      created: true,
      header: header(9n),
      events: [put('k', 10n)],
    });
    expect(seen.log).toEqual(['created 9']);
  });

  it('ignores progress notifications before it is created', () => {
    const { log } = watch('k');
    stream().emit({ header: header(7n) });
    stream().created('k', 7n);
    stream().emit({ header: header(8n) });
    expect(log).toEqual(['created 7', 'progress 8']);
  });
});

describe('a stream', () => {
  it('carries all watches, and is closed with its timers when the last watch is canceled', () => {
    const [one, two] = [watch('one'), watch('two')];
    expect(contacted()).toEqual(['a']);
    one.watch.cancel();
    expect(stream().isClosed).toBe(false);
    two.watch.cancel();
    expect(stream().isClosed).toBe(true);
    expect(runtime.pendingTimers).toBe(0);
    watch('three');
    expect(contacted()).toEqual(['a', 'a']);
  });

  it('is not reopened if its watches were canceled during the backoff', async () => {
    runtime.randomValue = 0.999;
    const one = watch('one');
    stream().end();
    one.watch.cancel();
    expect(runtime.pendingTimers).toBe(0);
    const two = watch('two');
    expect(contacted(), 'a new watch does not wait for an earlier backoff').toEqual(['a', 'b']);
    two.watch.cancel();
  });

  it('that fails is replaced on another endpoint, with exponential backoff below one second', async () => {
    runtime.randomValue = 0.5;
    watch('k');
    for (const pauseMs of [20, 40, 80, 160, 320, 500, 500]) {
      const count = contacted().length;
      stream().end();
      await runtime.advance(pauseMs - 1);
      expect(contacted()).toHaveLength(count);
      await runtime.advance(1);
      expect(contacted()).toHaveLength(count + 1);
    }
    expect(contacted().slice(0, 3)).toEqual(['a', 'b', 'c']);
    stream().created('k', 10n);
    stream().end();
    await runtime.advance(20);
    expect(contacted(), 'a success resets the backoff').toHaveLength(9);
  });

  it('that fails while its watches are being created loses none of them', async () => {
    const seen = [watch('one'), watch('two', 5n)];
    stream().created('one', 10n);
    await breakAndReconnect();
    expect(stream().creates.map(({ startRevision }) => startRevision)).toEqual([11n, 5n]);
    stream().created('two', 10n);
    stream().puts('two', 6n);
    expect(seen.map(({ log }) => log)).toEqual([['created 10'], ['created 10', 6n]]);
  });

  it('with a certificate that every endpoint rejects fails every watch with AuthError', async () => {
    const seen = [watch('one'), watch('two')];
    for (let i = 0; i < 3; i++) {
      stream().end(neverSent('self-signed certificate'));
      await runtime.advance(100);
    }
    expect(contacted()).toEqual(['a', 'b', 'c']);
    for (const { error } of seen) expect(error).toBeInstanceOf(AuthError);
    expect(runtime.pendingTimers).toBe(0);
  });

  it('with a rejected login fails every watch with AuthError', () => {
    const seen = watch('one');
    stream().end(
      neverSent('etcdserver: authentication failed, invalid user ID or password', 'invalid-argument'),
    );
    expect(seen.error).toBeInstanceOf(AuthError);
  });

  it('whose token has expired is replaced', async () => {
    const seen = watch('one');
    stream().end(new TransportError('unauthenticated', 'etcdserver: invalid auth token'));
    await runtime.advance(0);
    expect([seen.log, contacted()]).toEqual([[], ['a', 'b']]);
  });
});

describe('the heartbeat', () => {
  const heartbeats = (): number => stream().commands.filter(({ kind }) => kind === 'progress').length;

  it('probes an idle stream once, and replaces it after two more seconds without a message', async () => {
    watch('k');
    stream().created('k', 10n);
    await runtime.advance(999);
    expect(heartbeats()).toBe(0);
    await runtime.advance(1);
    expect(heartbeats()).toBe(1);
    await runtime.advance(1_999);
    expect([heartbeats(), transport.resets, contacted()]).toEqual([1, [], ['a']]);
    await runtime.advance(1);
    expect([transport.resets, contacted()]).toEqual([['a'], ['a', 'b']]);
  });

  it('replaces an unresponsive stream within 4 s of its last message, whenever that arrived', async () => {
    for (const quietMs of [1, 500, 999, 1_000, 1_500]) {
      const before = contacted().length;
      const { watch: opened } = watch('k');
      stream().created('k', 10n);
      await runtime.advance(quietMs);
      stream().puts('k', 11n);
      await runtime.advance(4_000);
      expect(contacted().length, `${quietMs}`).toBeGreaterThanOrEqual(before + 2);
      opened.cancel();
    }
  });

  it('counts a timeout as one failure, even though the reset also ends the stream', async () => {
    runtime.randomValue = 0.5;
    watch('k');
    transport.onReset = () => stream().end();
    await runtime.advance(3_000);
    await runtime.advance(19);
    expect(contacted()).toEqual(['a']);
    await runtime.advance(1);
    expect(contacted()).toEqual(['a', 'b']);
  });

  it('keeps a stream that responds, and does not probe a busy stream', async () => {
    const { log } = watch('k');
    stream().created('k', 10n);
    for (let second = 0; second < 10; second++) {
      await runtime.advance(1_000);
      stream().emit({ header: header(10n) });
    }
    expect(contacted()).toEqual(['a']);
    expect(log).toContain('progress 10');
    const requests = heartbeats();
    for (let i = 0; i < 20; i++) {
      await runtime.advance(500);
      stream().puts('k', BigInt(11 + i));
    }
    expect(heartbeats()).toBe(requests);
  });

  it.each([
    ['creates', false],
    ['refuses', true],
  ])('keeps a stream on which etcd %s a probe watch but ignores progress requests', async (_, canceled) => {
    watch('k', 20n); // starts at a future revision
    stream().created('k', 10n);
    let responded = stream().commands.length;
    for (let tenths = 0; tenths < 600; tenths++) {
      await runtime.advance(100);
      for (const command of stream().commands.slice(responded)) {
        if (command.kind === 'create')
          stream().emit({ watchId: canceled ? -1n : command.watchId, created: true, canceled });
        if (command.kind === 'cancel') stream().emit({ watchId: command.watchId, canceled: true });
      }
      responded = stream().commands.length;
    }
    expect([contacted(), transport.resets]).toEqual([['a'], []]);
    expect(stream().commands.length, 'at most one per second').toBeLessThanOrEqual(61);
    const probes = stream().creates.slice(1);
    expect(probes.length).toBeGreaterThan(10);
    for (const { range, exclude, startRevision } of probes)
      expect([toText(range.key), exclude, startRevision]).toEqual(['k', ['put', 'delete'], 0n]);
  });

  it('probes again after a process pause before it times out the stream', async () => {
    watch('k');
    stream().created('k', 10n);
    await runtime.advance(1_000);
    runtime.stall(10_000);
    await runtime.advance(0);
    expect([heartbeats(), transport.resets]).toEqual([2, []]);
    stream().emit({ header: header(10n) });
    await runtime.advance(2_500);
    expect(transport.resets).toEqual([]);
  });

  it('doubles its timeout after each unresponsive stream, and halves it after each message', async () => {
    const silentAfter = async (): Promise<number> => {
      const { length } = contacted();
      stream().created('k', 10n);
      const startedAt = runtime.now();
      while (contacted().length === length) await runtime.advance(100);
      return Math.round(runtime.now() - startedAt - 1_000);
    };
    watch('k');
    const times: number[] = [];
    for (let i = 0; i < 7; i++) times.push(await silentAfter());
    expect(times).toEqual([2_000, 4_000, 8_000, 16_000, 32_000, 60_000, 60_000]);
    stream().created('k', 10n);
    for (let revision = 11n; revision <= 15n; revision++) stream().puts('k', revision);
    expect(await silentAfter()).toBe(2_000);
  });

  it('times out the stream after a process pause if the second probe also gets no response', async () => {
    watch('k');
    await runtime.advance(1_000);
    runtime.stall(10_000);
    await runtime.advance(2_000);
    expect(transport.resets).toEqual(['a']);
  });
});

describe('a rejected watch creation', () => {
  it('is retried once on a new stream in case the token expired, then fails only that watch with AuthError', async () => {
    const [bad, good] = [watch('secret'), watch('open')];
    stream().reject('etcdserver: permission denied');
    stream().created('open', 10n);
    await runtime.advance(0);
    expect(contacted()).toEqual(['a', 'a']);
    stream().reject('etcdserver: permission denied');
    stream().created('open', 10n);
    stream().puts('open', 11n);
    expect(bad.error).toBeInstanceOf(AuthError);
    expect([bad.log, good.log]).toEqual([['ended'], ['created 10', 11n]]);
    expect(stream().isClosed).toBe(false);
    await runtime.advance(0);
    expect(contacted()).toHaveLength(2);
  });

  it('is attributed to the oldest pending creation, because etcd omits the watch id', async () => {
    const [one, two, three] = [watch('one'), watch('two'), watch('three')];
    const four = watch('four');
    two.watch.cancel();
    for (let round = 0; round < 2; round++) {
      stream().created('one', 10n);
      if (stream().creates.length === 4) stream().reject('etcdserver: permission denied'); // for `two`, which was canceled in the meantime
      stream().reject('etcdserver: permission denied');
      stream().created('four', 10n);
      await runtime.advance(0);
    }
    expect([one, two, three, four].map(({ log }) => log)).toEqual([
      ['created 10'],
      [],
      ['ended'],
      ['created 10'],
    ]);
    expect(three.error).toMatchObject({ message: expect.stringContaining('"three"') as string });
    stream().reject('to nothing');
    stream().emit({ header: header(11n) });
    expect(one.log).toEqual(['created 10', 'progress 11']);
  });

  it('is also recognized if it includes the watch id', async () => {
    const [one, two] = [watch('one'), watch('two')];
    for (let round = 0; round < 2; round++) {
      const watchId = stream().idOf('two');
      stream().emit({
        watchId,
        created: true,
        canceled: true,
        cancelReason: 'etcdserver: permission denied',
      });
      await runtime.advance(0);
    }
    expect([one.log, two.log]).toEqual([[], ['ended']]);
  });

  it('recovers if the new stream accepts it, and is retried again after a later rejection', async () => {
    const seen = watch('k');
    for (let i = 0; i < 3; i++) {
      stream().reject('etcdserver: invalid auth token');
      await runtime.advance(0);
      stream().created('k', 10n);
      await breakAndReconnect();
    }
    expect(seen.log).toEqual(['created 10']);
  });

  it.each([
    'etcdserver: invalid auth token',
    'rpc error: code = InvalidArgument desc = etcdserver: revision of auth store is old',
  ])(
    'is retried indefinitely for a stale token (%s), because users and roles may keep changing',
    async (reason) => {
      const seen = watch('k');
      for (let i = 0; i < 20; i++) {
        stream().reject(reason);
        await runtime.advance(1_000);
      }
      stream().created('k', 10n);
      expect(seen.log).toEqual(['created 10']);
      expect(contacted()).toHaveLength(21);
    },
  );

  it('backs off exponentially, up to one second, after repeated token errors', async () => {
    runtime.randomValue = 1;
    watch('k');
    for (const ceilingMs of [20, 40, 80, 160, 320, 640, 1_000, 1_000]) {
      const before = contacted().length;
      stream().reject('etcdserver: invalid auth token');
      await runtime.advance(ceilingMs - 1);
      expect(contacted()).toHaveLength(before);
      await runtime.advance(1);
      expect(contacted()).toHaveLength(before + 1);
    }
  });

  it('includes any other reason in its error', async () => {
    const seen = watch('k');
    stream().reject('mystery');
    await runtime.advance(0);
    stream().reject('mystery');
    expect(seen.error).toMatchObject({
      code: 'INVALID_REQUEST',
      message: expect.stringContaining('mystery') as string,
    });
    expect(stream().isClosed).toBe(true);
  });

  it('uses two streams in total, however many watches are rejected', async () => {
    const seen = Array.from({ length: 50 }, (_, i) => watch(`secret${i}`));
    for (let round = 0; round < 2; round++) {
      const current = stream();
      for (let i = 0; i < seen.length; i++) current.reject('etcdserver: permission denied');
      await runtime.advance(0);
    }
    expect(seen.every(({ error }) => error instanceof AuthError)).toBe(true);
    expect(contacted()).toEqual(['a', 'a']);
  });
});

describe('closing', () => {
  it('fails every watch once with ClosedError, and rejects new watches', () => {
    const seen = [watch('one'), watch('two')];
    hub.close();
    hub.close();
    for (const { log, error } of seen) expect([log, error instanceof ClosedError]).toEqual([['ended'], true]);
    expect(() => watch('three')).toThrow(ClosedError);
    expect(stream().isClosed).toBe(true);
  });

  it('during a backoff leaves no timer', () => {
    runtime.randomValue = 0.5;
    watch('k');
    stream().end();
    hub.close();
    expect(runtime.pendingTimers).toBe(0);
  });
});

describe('from inside its callbacks, a watch', () => {
  it('that failed can open a new watch, which is not affected by the same failure', async () => {
    const next: Seen[] = [];
    for (const key of ['one', 'two', 'three']) {
      const seen = watch(key);
      seen.onEnded = () => next.push(watch(`${key} again`));
    }
    stream().end(neverSent('etcdserver: invalid user ID or password'));
    expect(next).toHaveLength(3);
    expect(next.every(({ log }) => log.length === 0)).toBe(true);
    expect(contacted()).toEqual(['a', 'b']);
    expect(stream().creates).toHaveLength(3);
    stream().created('one again', 10n);
    expect(next[0]!.log).toEqual(['created 10']);
    for (const { watch: opened } of next) opened.cancel();
    expect(stream().isClosed).toBe(true);
  });

  it('that failed can cancel another watch before that one is notified', () => {
    const [one, two] = [watch('one'), watch('two')];
    one.onEnded = () => two.watch.cancel();
    hub.close();
    expect([one.log, two.log]).toEqual([['ended'], []]);
  });

  it('that failed as the last watch can open a new one on the same stream', () => {
    const seen = watch('k');
    let next: Seen | undefined;
    seen.onEnded = () => (next = watch('k', 20n));
    stream().emit({ watchId: stream().idOf('k'), canceled: true, compactRevision: 20n });
    expect(stream().isClosed).toBe(false);
    stream().created('k', 30n);
    expect(next?.log).toEqual(['created 30']);
  });

  it('can close the hub', () => {
    const [one, two] = [watch('one'), watch('two')];
    stream().created('one', 10n);
    stream().created('two', 10n);
    one.onProgress = () => hub.close();
    stream().emit({ header: header(11n) });
    expect([one.log, two.log]).toEqual([
      ['created 10', 'progress 11', 'ended'],
      ['created 10', 'ended'],
    ]);
  });

  it('can open and cancel other watches on a progress notification', () => {
    const [one, two] = [watch('one'), watch('two')];
    stream().created('one', 10n);
    stream().created('two', 10n);
    let opened = 0;
    one.onProgress = () => {
      two.watch.cancel();
      if (++opened < 100) watch('more').onProgress = one.onProgress;
    };
    stream().emit({ header: header(11n) });
    expect(two.log).toEqual(['created 10']);
    expect(opened).toBe(1);
  });

  it('can cancel the last watch and open another', () => {
    const seen = watch('k');
    stream().created('k', 10n);
    seen.onEvents = () => {
      seen.watch.cancel();
      watch('next');
    };
    stream().puts('k', 11n);
    expect(contacted()).toEqual(['a', 'a']);
    expect(stream().creates).toHaveLength(1);
  });
});

it('carries 10,000 watches and moves them all to a new stream', async () => {
  const all = Array.from({ length: 10_000 }, (_, i) => watch(`k${i}`, 1n));
  await breakAndReconnect();
  expect(stream().creates, 'leases are renewed beside it').toHaveLength(500);
  all[9_999]!.watch.cancel(); // before it is re-created
  for (let responded = 0; responded < 9_999; responded++) {
    const { watchId } = stream().commands[responded] as WatchRequest;
    stream().emit({ watchId, created: true, events: [put(`k${responded}`, 2n)] });
  }
  expect(stream().commands).toHaveLength(9_999);
  expect(all.slice(0, -1).every(({ log }) => log.length === 2)).toBe(true);
  for (const { watch: opened } of all) opened.cancel();
});

describe('a watch that was idle while other keys were written', () => {
  const startOf = async (key: string): Promise<bigint | undefined> => {
    await breakAndReconnect();
    return stream().creates.find(({ range }) => toText(range.key) === key)?.startRevision;
  };
  const versionIs = (version: string): void => void (transport.onCall = (call) => call.respond({ version }));
  const reportProgress = (revision: bigint): void => stream().emit({ header: header(revision) });

  it.each([
    ['3.4.23', 11n],
    ['3.4.25', 20_001n],
    ['3.5.7', 11n],
    ['3.5.8', 20_001n],
    ['3.6.0', 20_001n],
  ])(
    'resumes from the reported progress only if etcd %s reports progress in order',
    async (version, start) => {
      versionIs(version);
      watch('k');
      stream().created('k', 10n);
      reportProgress(20_000n);
      await runtime.advance(1_000); // requests the etcd version
      reportProgress(20_000n);
      expect(await startOf('k')).toBe(start);
    },
  );

  it('resumes from the reported progress if etcd reports its version only to root', async () => {
    transport.onCall = (call) => call.fail(new TransportError('permission-denied', 'permission denied'));
    watch('k');
    stream().created('k', 10n);
    reportProgress(20_000n);
    await runtime.advance(1_000);
    reportProgress(20_000n);
    expect(await startOf('k')).toBe(20_001n);
  });

  it('keeps its start revision if the progress notification may predate its creation', async () => {
    versionIs('3.6.0');
    watch('old');
    stream().created('old', 10n);
    reportProgress(20_000n);
    await runtime.advance(1_000);
    watch('new', 15_000n);
    reportProgress(20_000n);
    stream().created('new', 20_000n);
    reportProgress(20_000n);
    expect(await startOf('new')).toBe(15_000n);
  });

  it('triggers a progress request even on a busy stream', async () => {
    versionIs('3.6.0');
    watch('busy');
    stream().created('busy', 10n);
    const probes = (): number => stream().commands.filter(({ kind }) => kind === 'progress').length;
    for (let i = 1; i <= 40; i++) {
      stream().emit({
        watchId: stream().idOf('busy'),
        header: header(BigInt(i) * 1_000n),
        events: [put('busy', BigInt(i) * 1_000n)],
      });
      await runtime.advance(500);
      if (probes() > 0) break;
    }
    expect(probes()).toBe(1);
    expect(transport.calls.map(({ method }) => method)).toEqual(['status']);
  });
});

it('drops events outside the watched range, without skipping their revision', () => {
  const seen = watch('b');
  const keys: string[] = [];
  hub.open(
    { range: toRange(prefix('b')), startRevision: 0n, prevKv: false, exclude: [] },
    { created() {}, ended() {}, events: (_, events) => keys.push(...events.map(({ kv }) => toText(kv.key))) },
  );
  for (const { watchId } of stream().creates) {
    stream().emit({ watchId, created: true });
    stream().emit({ watchId, events: [put('a', 9n), put('c', 9n)] });
    stream().emit({ watchId, events: [put('b', 5n), put('b1', 6n)] });
  }
  expect(seen.log).toEqual(['created 1', 5n]);
  expect(keys).toEqual(['b', 'b1']);
});

describe('with a server that assigns its own watch ids', () => {
  let warnings: readonly string[];
  beforeEach(() => void (warnings = collectWarnings()));

  /** Lets the server respond to the second creation first, and waits for the next stream. */
  async function revealed(): Promise<void> {
    stream().emit({ watchId: 1n, created: true });
    stream().emit({ watchId: 0n, created: true });
    await runtime.advance(100);
  }

  it.each([
    [1, 2n],
    [0, 0n],
  ])('the gRPC proxy is named in %i warnings if the Raft term is %s', async (count, raftTerm) => {
    highWater.observe(header(1n, raftTerm));
    watch('a');
    await revealed();
    stream().emit({ watchId: 0n, created: true });
    expect(warnings).toHaveLength(count);
  });

  it('each watch receives its own events', async () => {
    const [a, b] = [watch('a'), watch('b')];
    await revealed();
    expect(stream().creates).toHaveLength(1);
    stream().emit({ watchId: 0n, created: true, header: header(3n) });
    stream().emit({ watchId: 1n, created: true, header: header(4n) });
    stream().emit({ watchId: 1n, events: [put('b', 5n)] });
    stream().emit({ watchId: 0n, events: [put('a', 6n)] });
    expect([a.log, b.log]).toEqual([
      ['created 3', 6n],
      ['created 4', 5n],
    ]);
  });

  it("a watch is canceled by the server's id, even while its creation is in flight", async () => {
    const [a, b] = [watch('a'), watch('b')];
    await revealed();
    a.watch.cancel();
    stream().emit({ watchId: 0n, created: true });
    stream().emit({ watchId: 1n, created: true });
    stream().emit({ watchId: 0n, canceled: true });
    expect(stream().commands.at(-1)).toEqual({ kind: 'cancel', watchId: 0n });
    expect([a.log, b.log]).toEqual([[], ['created 1']]);
  });

  it('a rejected creation fails only its own watch', async () => {
    const [a, b] = [watch('a'), watch('b')];
    await revealed();
    for (let attempt = 0; attempt < 2; attempt++) {
      stream().reject('etcdserver: permission denied');
      stream().emit({ watchId: 0n, created: true });
      await runtime.advance(100);
    }
    expect(a.error).toBeInstanceOf(AuthError);
    expect(b.log).toEqual(['created 1']);
  });

  it('a header that the server made up does not raise the known revision', async () => {
    highWater.observe(header(7n));
    watch('a', 8n);
    await revealed();
    stream().emit({ watchId: 0n, created: true, header: header(8n, 0n) });
    expect(highWater.latest.revision).toBe(7n);
  });
});
