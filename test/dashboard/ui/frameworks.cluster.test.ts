// Runs the programs of dashboard.md that mount the dashboard in a web framework.
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Conclave, connect } from '../../../src/index.js';
import { RecipePrograms } from '../../recipes/recipe-programs.js';
import { Cluster } from '../../support/rig/cluster.js';
import { fromNpm, installTimeoutMs } from '../../support/rig/packages.js';

const isAdmin = "=== 'admin'";
/** Each framework's block on the page, and its form of a middleware that checks a cookie. */
const frameworks = {
  Express: {
    block: 2,
    requireAdmin: `({ headers }, response, next) => (headers.cookie ${isAdmin} ? next() : response.sendStatus(401))`,
  },
  Fastify: {
    block: 3,
    requireAdmin: `({ headers }, reply, done) => void (headers.cookie ${isAdmin} ? done() : reply.code(401).send())`,
  },
  Hono: {
    block: 4,
    requireAdmin: `async (c, next) => (c.req.header('cookie') ${isAdmin} ? next() : c.body(null, 401))`,
  },
};
const admin = { cookie: 'admin' };
const pageHeaders = { ...admin, 'content-type': 'application/json', 'x-conclave': '1' };

let cluster: Cluster;
let conclave: Conclave;
let programs: RecipePrograms;

beforeAll(async () => {
  const packages = await fromNpm('express@5', 'fastify@5', 'hono@5', '@hono/node-server@2');
  cluster = await Cluster.start();
  const endpoint = cluster.endpoints[0]!;
  conclave = await connect({ endpoints: [endpoint], sessionTtlMs: 60_000 });
  programs = new RecipePrograms({ endpoint, packages });
}, installTimeoutMs);

afterAll(async () => {
  await programs[Symbol.asyncDispose]();
  await conclave.close();
  await cluster.dispose();
});

/** Starts a framework's program with these text replacements, and returns the URL of the mount path. */
async function mount(name: keyof typeof frameworks, changes: Record<string, string> = {}): Promise<string> {
  const { block, requireAdmin } = frameworks[name];
  const { url } = await programs.serve(`operations/dashboard#${block}`, {
    "import { requireAdmin } from './auth.js';": `const requireAdmin = ${requireAdmin};`,
    ...changes,
  });
  return `${url}/admin/conclave`;
}

/** Sends the request of the page's Pause button. */
function pause(url: string, queue: string, headers: Record<string, string> = pageHeaders): Promise<Response> {
  const body = JSON.stringify({ do: 'pause', thing: queueTarget(queue), version: '0' });
  return fetch(`${url}/do`, { method: 'POST', headers, body });
}

function queueTarget(name: string): object {
  return { namespace: 'conclave', kind: 'queue', name };
}

/** Enqueues jobs in a group, and returns the request that clears it. */
async function clearRequest(name: string, count: number): Promise<RequestInit> {
  const queue = conclave.queue(name);
  await queue.enqueueAll(
    Array.from({ length: count }, (_, value) => ({ value, group: 'g', delayMs: 600_000 })),
  );
  const revision = String((await queue.inspect()).revision);
  const action = { do: 'cancel', thing: queueTarget(name), id: '*', scope: 'all', group: 'g', revision };
  return { method: 'POST', headers: pageHeaders, body: JSON.stringify(action) };
}

describe.each(['Express', 'Fastify', 'Hono'] as const)('the dashboard in %s', (name) => {
  let url: string;

  beforeAll(async () => {
    url = await mount(name);
  });

  it('redirects to the page, and serves its files', async () => {
    expect(await fetch(url, { headers: admin })).toMatchObject({ status: 200, url: `${url}/` });
    const script = await fetch(`${url}/app.js`, { headers: admin });
    expect(script.headers.get('content-type')).toContain('javascript');
  });

  it('performs an action, and streams its effect', async () => {
    await conclave.queue(name).enqueue(1);
    const request = JSON.stringify({ view: 'queue', thing: { namespace: 'conclave', kind: 'queue', name } });
    const live = await fetch(`${url}/live?request=${encodeURIComponent(request)}`, { headers: admin });
    expect(live.headers.get('content-type')).toBe('text/event-stream');

    expect(await pause(url, name)).toMatchObject({ status: 200 });

    let events = '';
    for await (const text of live.body!.pipeThrough(new TextDecoderStream()))
      if ((events += text).includes('"isPaused":true')) break;
    expect(events).toContain('"isPaused":true');
  });

  it('streams the progress and the result of a bulk action', async () => {
    const response = await fetch(`${url}/do`, await clearRequest(`bulk ${name}`, 300));
    expect(response.headers.has('content-length')).toBe(false);
    expect(await response.text()).toMatch(/^\{"progress":0\}\n.*"text":"Deleted 300 waiting jobs[^\n]*\n$/s);
  });

  it('does not run a bulk action whose browser disconnected during beforeChange', async () => {
    const gate = conclave.gate(name);
    await gate.close();
    const hook = `async () => { await conclave.gate('${name} entered').open(); await conclave.gate('${name}').wait(); }`;
    const slow = await mount(name, { 'allowChanges: true': `allowChanges: true, beforeChange: ${hook}` });
    const entered = conclave.gate(`${name} entered`);
    await entered.close();
    const leaving = new AbortController();
    const request = { ...(await clearRequest(`left ${name}`, 1)), signal: leaving.signal };
    fetch(`${slow}/do`, request).catch(() => {});
    await entered.wait();
    leaving.abort();
    await fetch(`${slow}/app.js`, { headers: admin }); // the server has then seen the disconnection
    await gate.open();

    await (await fetch(`${slow}/do`, await clearRequest(`later ${name}`, 300))).text();
    expect((await conclave.queue(`left ${name}`).inspect()).delayed).toBe(1);
  });

  it("is behind the application's authentication", async () => {
    for (const path of ['', '/', '/live', '/metrics'])
      expect(await fetch(url + path)).toMatchObject({ status: 401 });
    expect(await pause(url, 'other', { ...pageHeaders, cookie: 'guest' })).toMatchObject({ status: 401 });
  });

  it('rejects an action from another site, without the header, or above the size limit', async () => {
    const responses = await Promise.all([
      pause(url, 'other', { ...pageHeaders, origin: 'https://example.org' }),
      pause(url, 'other', { ...admin, 'content-type': 'application/json' }),
      pause(url, 'x'.repeat(70_000)),
    ]);
    expect(responses.map(({ status }) => status)).toEqual([403, 403, 413]);
  });
});

describe('a request body that the framework has consumed', () => {
  const fastifyParses = { 'admin.removeAllContentTypeParsers();': '' };
  const honoParses = { 'new Hono();': 'new Hono().use((c, next) => c.req.json().then(next));' };

  it.each([
    ['Fastify', fastifyParses, 'addContentTypeParser'],
    ['Hono', honoParses, 'cloneRawRequest'],
  ] as const)(
    'fails the action with advice in %s, after the security checks',
    async (name, changes, advice) => {
      const url = await mount(name, changes);
      const response = await pause(url, 'other');
      expect(response.status).toBe(500);
      expect(await response.text()).toMatch(new RegExp(`already consumed.*${advice}`));
      const crossSite = { ...pageHeaders, origin: 'https://example.org' };
      expect(await pause(url, 'other', crossSite)).toMatchObject({ status: 403 });
    },
  );

  it.each([
    ['Fastify', { ...fastifyParses, 'request.raw': 'Object.assign(request.raw, { body: request.body })' }],
    [
      'Hono',
      {
        ...honoParses,
        "from 'hono';": "from 'hono'; import { cloneRawRequest } from 'hono/request';",
        '(c) => ui.fetch(c.req.raw)': 'async (c) => ui.fetch(await cloneRawRequest(c.req))',
      },
    ],
  ] as const)('can be handed over in %s, as the error advises', async (name, changes) => {
    expect(await pause(await mount(name, changes), `parsed by ${name}`)).toMatchObject({ status: 200 });
  });
});
