import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { Conclave } from '../../../src/index.js';
import { versionedPauseIn } from '../../../src/queue/limits/pause.js';
import { QueueLayout } from '../../../src/queue/model/keys.js';
import { readSchedules } from '../../../src/queue/read/index.js';
import { World } from '../../../src/testing/index.js';
import { createUi, type Ui, type UiOptions } from '../../../src/dashboard/ui/index.js';
import { mentioning } from '../../support/mentioning.js';
import { byFormat } from '../../support/queue-format.js';

const mount = 'http://shop.example/admin/conclave';
const orders = { namespace: 'shop', kind: 'mutex', name: 'orders/42' };
const mails = { namespace: 'shop', kind: 'queue', name: 'mails' };
const pause = { do: 'pause', thing: mails, version: '0' };

let world: World;
let shop: Conclave;
let admin: Conclave;
let ui: Ui;

beforeEach(async () => {
  world = await World.open();
  shop = await world.client({ namespace: 'shop', holder: 'api-7' });
  admin = await world.client({ holder: 'admin' });
  ui = createUi(admin, { allowChanges: true, namespaces: 'all' });
});

afterEach(async () => {
  await world.run(ui.close());
  await world[Symbol.asyncDispose]();
});

function send(path: string, init?: RequestInit): Promise<Response> {
  return world.run(ui.fetch(new Request(mount + path, init)));
}

async function change(action: unknown, headers: Record<string, string> = {}): Promise<unknown> {
  const body = JSON.stringify(action);
  const response = await send('/do', { method: 'POST', headers: { 'x-conclave': '1', ...headers }, body });
  const lastLine = (await world.run(response.text())).trim().split('\n').at(-1)!;
  return { status: response.status, ...(JSON.parse(lastLine) as object) };
}

/** Adds the version or revision that the page would send now. */
async function shown(action: object): Promise<object> {
  const thing = { namespace: 'shop', name: 'mails' };
  const { scope, do: verb, group } = action as Record<string, string | undefined>;
  if (scope === 'all')
    return { ...action, revision: String((await world.run(shop.queue('mails').inspect())).revision) };
  if (scope === 'schedule')
    return { ...action, version: (await world.run(readSchedules(shop.store, thing)))[0]!.version };
  if (verb !== 'resume') return action;
  const { kvs } = await world.run(shop.store.get(new QueueLayout('shop', 'mails').pauseOf(group)));
  return { ...action, version: versionedPauseIn(kvs[0]!).version };
}

function live(request: unknown = { view: 'locks' }, init?: RequestInit): Promise<Response> {
  return send(`/live?request=${encodeURIComponent(JSON.stringify(request))}`, init);
}

/** Starts collecting the chunks of a response body. */
function collect({ body }: Response): { readonly chunks: string[]; isClosed: boolean } {
  const seen = { chunks: [] as string[], isClosed: false };
  void (async () => {
    for await (const chunk of body!) seen.chunks.push(Buffer.from(chunk as Uint8Array).toString());
    seen.isClosed = true;
  })();
  return seen;
}

async function isPaused(): Promise<boolean> {
  return (await world.run(shop.queue('mails').inspect())).isPaused;
}

describe('the dashboard', () => {
  it('may not load anything from other origins', async () => {
    for (const path of ['/', '/app.js', '/style.css']) {
      const response = await send(path);
      expect(response.status).toBe(200);
      expect(response.headers.get('content-security-policy')).toMatch(
        /^default-src 'none'; script-src 'self';/,
      );
    }
  });

  it('redirects a URL without the trailing slash', async () => {
    expect(new URL((await send('')).headers.get('location')!, mount).href).toBe(`${mount}/`);
  });

  it.each([
    ['GET', '/package.json', 404],
    ['GET', '/do', 405],
    ['POST', '/', 405],
    ['GET', '/live', 400],
    ['GET', '/live?request=null', 400],
    ['GET', '/live?request={"view":"all"}', 400],
  ])('responds to %s %s with %i', async (method, path, status) => {
    expect((await send(path, { method })).status).toBe(status);
  });
});

describe('a stream of views', () => {
  it('sends each change, and a comment every 4 s', async () => {
    const { chunks } = collect(await live());
    await world.advance(1_000);
    await world.run(shop.mutex('orders/42').acquire());
    await world.advance(10_000);
    expect(chunks.findLast((chunk) => chunk !== ':\n\n')).toMatch(
      /^data: .*"allowsChanges":true.*orders\/42.*api-7/,
    );
    expect(chunks.filter((chunk) => chunk === ':\n\n')).toHaveLength(3);
  });

  it('does not buffer views for a browser that is not reading', async () => {
    const response = await live();
    for (let i = 0; i < 50; i++) {
      await world.run(shop.mutex(`m${i}`).acquire());
      await world.advance(1_000);
    }
    const { chunks } = collect(response);
    await world.advance(2_000);
    const views = chunks.filter((chunk) => chunk.startsWith('data:'));
    expect(views.length).toBeLessThanOrEqual(2);
    expect(views.at(-1)).toContain('"count":50');
  });

  it('closes after five minutes, so that authentication is checked again', async () => {
    const seen = collect(await live());
    await world.advance(299_000);
    expect(seen.isClosed).toBe(false);
    await world.advance(2_000);
    expect(seen.isClosed).toBe(true);
  });

  it('closes when its request aborts and on close', async () => {
    const disconnect = new AbortController();
    const streams = [collect(await live(undefined, { signal: disconnect.signal })), collect(await live())];
    await new Promise((resolve) => setImmediate(resolve));
    setFlagsFromString('--expose-gc');
    (runInNewContext('gc') as () => void)(); // a framework may drop its reference to the Request
    disconnect.abort();
    await world.advance(1_000);
    expect(streams.map(({ isClosed }) => isClosed)).toEqual([true, false]);
    await world.run(ui.close());
    await world.advance(1);
    expect(streams.map(({ isClosed }) => isClosed)).toEqual([true, true]);
    expect((await live()).status).toBe(503);
  });

  it('closes when the client starts to shut down, and cannot be reopened during the drain', async () => {
    const seen = collect(await live());
    await world.advance(1_000);
    let endDrain = (): void => {};
    const shutdown = admin.shutdown({ onDrain: () => new Promise<void>((resolve) => (endDrain = resolve)) });

    await world.advance(1);

    expect(seen.isClosed).toBe(true);
    expect((await live()).status).toBe(503); // The page retries after a 5xx status.
    expect((await send('/metrics')).status).toBe(200);
    expect(await change(pause)).toMatchObject({ status: 200 });
    endDrain();
    await world.run(shutdown);
  });
});

describe('a change', () => {
  it('with an empty reason does not reach the audit log', async () => {
    const logged: unknown[] = [];
    ui = createUi(admin, {
      allowChanges: true,
      namespaces: 'all',
      beforeChange: (action) => void logged.push(action),
    });
    expect(await change({ do: 'ask', thing: orders, reason: '' })).toMatchObject({ status: 400 });
    expect(logged).toEqual([]);
  });

  it('is rejected unless changes are allowed', async () => {
    ui = createUi(admin);
    expect(await change(pause)).toMatchObject({ status: 403 });
    expect(await isPaused()).toBe(false);
  });

  it.each<Record<string, string>>([
    { 'sec-fetch-site': 'cross-site' },
    { 'sec-fetch-site': 'same-site' },
    { origin: 'http://shop.example:81' },
    { origin: 'null' },
  ])('is rejected with the headers %j, as are reads', async (headers) => {
    expect(await change(pause, headers)).toMatchObject({ status: 403 });
    expect((await live(undefined, { headers })).status).toBe(403);
    expect((await send('/metrics', { headers })).status).toBe(403);
    expect(await isPaused()).toBe(false);
  });

  it('is rejected when sent as a form would send it, and applied when sent as the dashboard does', async () => {
    expect((await send('/do', { method: 'POST', body: JSON.stringify(pause) })).status).toBe(403);
    expect(await change(pause, { origin: 'http://shop.example' })).toEqual({
      status: 200,
      text: expect.stringContaining('mails') as string,
    });
    expect(await isPaused()).toBe(true);
  });

  const scopedActions = [
    { do: 'retry', thing: mails, id: '*', scope: 'all', revision: '1' },
    { do: 'drop', thing: mails, id: '*', scope: 'all', revision: '1' },
    { do: 'drop', thing: mails, id: '*', scope: 'all', state: 'finished', revision: '1' },
    { do: 'cancel', thing: mails, id: 'daily', scope: 'schedule', version: '1' },
    { do: 'cancel', thing: mails, id: '*', scope: 'all', group: 'acme', revision: '1' },
  ];

  it.each([
    ...scopedActions,
    ...['pause', 'resume'].map((verb) => ({ do: verb, thing: mails })),
    ...['retry', 'drop', 'run', 'cancel'].map((verb) => ({ do: verb, thing: mails, id: 'a' })),
  ])('is rejected unless it identifies what the page showed: %j', async (action) => {
    expect(await change({ ...action, version: undefined, revision: undefined })).toEqual({
      status: 400,
      error: expect.stringMatching(/^(version|revision) is required/) as string,
    });
  });

  it("is limited to the client's namespace by default, as are reads", async () => {
    const billing = await world.client({ namespace: 'billing' });
    await world.run(shop.queue('mails').enqueue(1));
    await world.run(billing.queue('invoices').enqueue(1));
    ui = createUi(billing, { allowChanges: true });

    expect(await change(pause)).toMatchObject({ status: 403 });
    expect((await live({ view: 'queue', thing: mails })).status).toBe(403);
    const metrics = await world.run((await send('/metrics')).text());
    expect([metrics.includes('invoices'), metrics.includes('mails')]).toEqual([true, false]);
    const own = { ...pause, thing: { namespace: 'billing', kind: 'queue', name: 'invoices' } };
    expect(await change(own)).toMatchObject({ status: 200 });
  });

  it('is rejected outside the configured namespaces, as are reads', async () => {
    ui = createUi(admin, { allowChanges: true, namespaces: ['billing'] });
    expect(await change(pause)).toMatchObject({ status: 403 });
    for (const action of scopedActions) expect(await change(action)).toMatchObject({ status: 403 });
    expect((await live({ view: 'queue', thing: mails })).status).toBe(403);
  });

  it('does not reveal jobs, barriers, rate limiters or processes of other namespaces', async () => {
    ui = createUi(admin, { namespaces: ['billing'] });
    for (const request of [
      { view: 'job', thing: mails, id: 'welcome' },
      { view: 'barrier', thing: { ...mails, kind: 'latch' } },
      { view: 'rateLimiter', thing: { ...mails, kind: 'rateLimiter' } },
    ])
      expect((await live(request)).status).toBe(403);

    await world.run(shop.queue('mails').enqueue(1, { id: 'welcome' }));
    await world.run(shop.mutex('orders/42').acquire());
    const { name, host, pid } = (await world.run(shop.mutex('orders/42').inspect())).holder!.holder!;
    for (const request of [
      { view: 'process', process: { name, host, pid } },
      { view: 'processes', namespace: 'shop' },
      { view: 'home', search: 'welcome', history: true },
    ]) {
      const { chunks } = collect(await live(request));
      await world.advance(2_000);
      expect(chunks.join('')).toContain('"summary"');
      expect(chunks.join('')).not.toMatch(/orders|mails|shop/);
    }
  });

  it('is not applied if beforeChange rejects', async () => {
    ui = createUi(admin, {
      namespaces: 'all',
      allowChanges: true,
      beforeChange: (action, { headers }) =>
        Promise.reject(new Error(`${headers.get('x-user')} may not ${action.do}`)),
    });
    expect(await change(pause, { 'x-user': 'guest' })).toMatchObject({ error: 'guest may not pause' });
    expect(await isPaused()).toBe(false);
  });

  it.each(scopedActions)(
    'with scope $scope is rejected by a beforeChange that rejects $do',
    async (action) => {
      ui = createUi(admin, {
        namespaces: 'all',
        allowChanges: true,
        beforeChange: ({ do: verb }) => {
          if (['retry', 'drop', 'cancel'].includes(verb)) throw new Error('admins only');
        },
      });
      expect(await change(action)).toMatchObject({ error: 'admins only' });
    },
  );

  it.each([
    [null, 'JSON'],
    [{ do: 'toString', thing: mails }, 'ask, force'],
    [{ do: 'pause' }, 'thing'],
    [{ do: 'pause', thing: orders }, 'thing.kind'],
    [{ do: 'drop', thing: mails }, 'id'],
    [{ do: 'drop', thing: mails, id: 'only-this', scope: 'all' }, 'id'],
    [{ do: 'drop', thing: mails, id: 'daily', scope: 'schedule' }, 'scope'],
    [{ do: 'cancel', thing: mails, id: '*', scope: 'all' }, 'scope'],
    [{ do: 'run', thing: mails, id: '*', scope: 'all' }, 'scope'],
    [{ do: 'retry', thing: mails, id: '*', scope: 'all', state: 'finished' }, 'state'],
    [{ do: 'drop', thing: mails, id: 'a', state: 'finished' }, 'state'],
    [{ do: 'drop', thing: mails, id: '*', scope: 'all', state: 'dead' }, 'state'],
    [{ do: 'drop', thing: mails, id: 'only-this', scope: 'all', state: 'finished' }, 'id'],
    [{ do: 'drop', thing: mails, id: '*', scope: 'all', state: 'finished', group: 'acme' }, 'group'],
    [{ do: 'drop', thing: mails, id: '*', scope: 'all', revision: 7 }, 'revision'],
    [{ do: 'drop', thing: mails, id: '*', scope: 'all', revision: '0' }, 'revision'],
    [{ do: 'force', thing: orders, reason: 'r' }, 'key'],
    [{ do: 'force', thing: orders, reason: '  ', key: 'k', fencingToken: '1' }, 'blank'],
    [{ do: 'force', thing: orders, reason: 'r', key: 'k', fencingToken: '0x1' }, 'fencingToken'],
  ])('is rejected with 400 for the body %j', async (action, reason) => {
    expect(await change(action)).toEqual({
      status: 400,
      error: expect.stringMatching(mentioning(reason)) as string,
    });
  });

  it('clears finished jobs, even if only records are left, and keeps dead letters', async () => {
    const clear = { do: 'drop', thing: mails, id: '*', scope: 'all', state: 'finished' };
    const queue = shop.queue('mails', { keepRecent: 10 });
    await world.run(queue.enqueueAll(['done', 'dead'].map((id) => ({ id, value: 1 }))));
    await world.run((await world.run(queue.receive())).ack('sent'));
    const failing = await world.run(queue.receive());
    expect(await change(await shown(clear))).toEqual({
      status: 200,
      text: 'Deleted 1 retained outcome and 1 record of recent jobs from queue mails.',
    });
    await world.run(failing.fail('no such user'));
    expect(await change(await shown(clear))).toHaveProperty('text', expect.stringContaining('1 record'));
    expect((await world.run(queue.recent())).total).toBe(0);
    expect((await world.run(queue.inspect())).dead).toBe(1);
  });

  it('does not force-release a later holder than the one that was shown', async () => {
    const first = await world.run(shop.mutex('orders/42').acquire());
    await world.run(first.release());
    const later = await world.run(shop.mutex('orders/42').acquire());
    const ticket = { key: later.key, fencingToken: String(first.fencingToken) };
    expect(await change({ do: 'force', thing: orders, reason: 'stuck', ...ticket })).toMatchObject({
      status: 409,
    });
    expect(later.isHeld()).toBe(true);
  });

  it.each(['retry', 'drop', 'run', 'cancel'])(
    'responds with 409 if there is no job to %s',
    async (action) => {
      expect(await change({ do: action, thing: mails, id: 'gone', version: 'dead.1' })).toMatchObject({
        status: 409,
      });
    },
  );

  it.each([
    ['retry', 'Moved 20 dead-letter jobs back to queue mails.', 20],
    ['drop', 'Dropped 20 dead-letter jobs from queue mails.', 0],
  ])('can %s every dead letter, and reports an error once none is left', async (kind, text, ready) => {
    const queue = shop.queue('mails');
    for (let i = 0; i < 20; i++) {
      await world.run(queue.enqueue(i));
      await world.run((await world.run(queue.receive())).fail(new Error('bounced')));
    }
    const action = await shown({ do: kind, thing: mails, id: '*', scope: 'all' });
    // Without a scope, the asterisk is the id of one job.
    expect(await change({ do: kind, thing: mails, id: '*', version: 'dead.1' })).toMatchObject({
      status: 409,
    });

    expect(await change(action)).toEqual({ status: 200, text });

    expect(await world.run(queue.inspect())).toMatchObject({ ready, dead: 0 });
    expect(await change(action)).toHaveProperty('error', expect.stringContaining('None of these jobs'));
  });

  it('deletes only the named schedule, and responds with 409 once it is gone', async () => {
    const queue = shop.queue('mails');
    for (const name of ['daily', 'digest'])
      await world.run(queue.schedule(name, { everyMs: 3_600_000 }, null));
    const action = await shown({ do: 'cancel', thing: mails, id: 'daily', scope: 'schedule' });

    expect(await change(action)).toMatchObject({ status: 200 });

    expect(await world.run(queue.schedules())).toMatchObject([{ name: 'digest' }]);
    expect(await change(action)).toEqual({
      status: 409,
      error: 'Queue mails has no schedule daily. Nothing was changed.',
    });
  });
});

it.each([
  { allowChanges: 'false' },
  { namespaces: 'shop' },
  { namespaces: [''] },
  { beforeChange: 1 },
  { token: 't' },
])('createUi rejects %j', (options) => {
  expect(() => createUi(admin, options as UiOptions)).toThrow(TypeError);
});

describe('an action on a job group', () => {
  const all = { thing: mails, id: '*', scope: 'all' };
  const actions = [
    pause,
    { ...pause, do: 'resume' },
    ...['retry', 'drop', 'cancel'].map((verb) => ({ do: verb, ...all })),
  ];
  let seen: unknown[];
  beforeEach(async () => {
    await world.run(ui.close());
    seen = [];
    ui = createUi(admin, {
      allowChanges: true,
      namespaces: 'all',
      beforeChange: (action) => void seen.push(action),
    });
  });

  it('is rejected before the hook if the group is empty, missing or without effect', async () => {
    const invalid = [
      ...actions.flatMap((action) => ['', null, 7].map((group) => ({ ...action, group }))),
      { do: 'cancel', ...all },
      { do: 'drop', thing: mails, id: 'of-another-group', group: 'acme' },
    ];
    for (const action of invalid)
      expect(await change(action)).toEqual({
        status: 400,
        error: expect.stringContaining('group') as string,
      });
    expect(seen).toEqual([]);
  });

  it('reaches the hook with its group, and leaves other groups unchanged', async () => {
    const queue = shop.queue('mails');
    const fail = async (group: string): Promise<void> => {
      await queue.enqueue(1, { group, priority: 9 });
      await (await world.run(queue.receive())).fail('declined');
    };
    const waiting = byFormat({ ready: 1, grouped: 0 }, { ready: 0, grouped: 1 });
    await fail('globex');
    await queue.enqueue(2, { group: 'globex' });
    for (const action of actions) {
      if (action.do === 'retry' || action.do === 'drop') await fail('acme');
      expect(await change(await shown({ ...action, group: 'acme' }))).toHaveProperty('text');
      expect(await queue.inspect({ group: 'globex' })).toMatchObject({
        isPaused: false,
        ...waiting,
        dead: 1,
      });
    }
    expect(await queue.inspect()).toMatchObject({ ...waiting, dead: 1 });
    expect(seen).toMatchObject(actions.map(({ do: verb }) => ({ do: verb, thing: mails, group: 'acme' })));
  });
});
