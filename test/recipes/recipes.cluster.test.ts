import { once } from 'node:events';
import { createServer, type RequestListener, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { conclave as command, until } from '../cli/conclave-program.js';
import { runSnippet } from '../project/snippet-runner.js';
import { type Conclave, connect, toText } from '../../src/index.js';
import { Cluster } from '../support/rig/cluster.js';
import { pollOptions } from '../support/rig/timeouts.js';
import { revokeSessions } from '../cli/revoke-sessions.js';
import { OutsideService } from './outside-service.js';
import { commandsOf, delayEndedByStdin, RecipePrograms, untilRefused, withTtl } from './recipe-programs.js';

let cluster: Cluster;
let endpoint: string;
let conclave: Conclave;
let programs: RecipePrograms;

beforeAll(async () => {
  cluster = await Cluster.start();
  endpoint = cluster.endpoints[0]!;
  conclave = await connect({ endpoints: endpoint, sessionTtlMs: 60_000 });
  programs = new RecipePrograms({ endpoint });
});

afterAll(async () => {
  await programs[Symbol.asyncDispose]();
  await conclave.close();
  await cluster.dispose();
});

/** Starts an HTTP server for a recipe to call. */
async function serve(listener: RequestListener): Promise<{ readonly url: string; readonly server: Server }> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, server };
}

// The groups run sequentially, because two cores can start only a few programs concurrently.
describe('while processes start, pause and crash', () => {
  it.concurrent('cron: one of three replicas processes each occurrence, even after one is killed', async () => {
    const each = { "'0 3 * * *'": "'* * * * * *'" }; // every second
    const replicas = [1, 2, 3].map(() => programs.start('guide/queues/schedules', {}, each));
    const occurrences = (): string[] =>
      replicas.flatMap(({ stdout }) => [...stdout.matchAll(/^nightly@(\S+Z)/gm)].map(([, at]) => at!));
    const digests = conclave.queue('digests');
    await until(async () => (await digests.inspect()).workers === 3, 'all three have started');
    await until(() => occurrences().length >= 2, 'two occurrences have run');

    // Kill it between jobs, because a job that was printed but not yet acknowledged would correctly run
    // again.
    await digests.pause();
    await until(async () => (await digests.inspect()).running.length === 0, 'none is running');
    const [first, ...others] = replicas.sort((a, b) => b.stdout.length - a.stdout.length);
    first!.child.kill('SIGKILL');
    await first!.ended;
    await revokeSessions(conclave, first!);
    const before = occurrences().length;
    await digests.resume();
    await until(() => occurrences().length >= before + 2, 'the others continue');

    expect(occurrences()).toEqual([...new Set(occurrences())]);
    for (const { child } of others) child.kill('SIGTERM');
    for (const { ended } of others) expect(await ended).toMatchObject({ status: 0, stderr: '' });
  });

  it.concurrent('polling leader: a new leader continues where the paused one left off, and the old one stops when it resumes', async () => {
    const articles: { readonly id: number; readonly title: string }[] = [{ id: 1, title: 'one' }];
    const cursors = new Set<number>();
    const feed = await serve(({ url }, response) => {
      const after = Number(url?.split('after=')[1]);
      cursors.add(after);
      response.end(JSON.stringify(articles.filter(({ id }) => id > after)));
    });
    const paused = programs.start('guide/elections#5', { FEED_URL: feed.url }, withTtl(10_000));
    await paused.printed('1: one\n');
    const other = programs.start('guide/elections#5', { FEED_URL: feed.url });
    await vi.waitFor(
      async () => expect(await conclave.election('feed').candidates()).toHaveLength(2),
      pollOptions,
    );
    await until(() => cursors.has(1), 'it has committed what it has printed');

    // Add items only after the leader has been replaced, because it may have a request in flight.
    await once(feed.server, 'request'); // a pause just before a request would leave the leader with a closed socket
    paused.child.kill('SIGSTOP');
    await until(async () => (await conclave.election('feed').candidates()).length === 1, 'it is out');
    articles.push({ id: 2, title: 'two' });
    await other.printed('2: two\n');
    paused.child.kill('SIGCONT');
    await vi.waitFor(
      async () => expect(await conclave.election('feed').candidates()).toHaveLength(2),
      pollOptions,
    );
    articles.push({ id: 3, title: 'three' });
    await other.printed('3: three\n');
    other.child.kill('SIGTERM');
    await other.ended;
    articles.push({ id: 4, title: 'four' });
    await paused.printed('4: four\n');
    paused.child.kill('SIGTERM');

    expect(await other.ended).toMatchObject({ status: 0, stdout: '2: two\n3: three\n', stderr: '' });
    expect(await paused.ended).toMatchObject({ status: 0, stdout: '1: one\n4: four\n', stderr: '' });
    feed.server.close();
  });

  it.concurrent('jobs: mails are eventually sent despite failures, hangs and crashes, and dead-letter jobs are reported', async () => {
    const tries = new Map<string, number>();
    const sent = new Set<string>();
    let isFixed = false;
    const service = await serve((request, response) => {
      const to = String(request.headers['idempotency-key']).replace('welcome/', '');
      const attempt = (tries.get(to) ?? 0) + 1;
      tries.set(to, attempt);
      if (to === 'bob' && !isFixed) return void response.writeHead(422).end('no such address');
      if (to === 'busy' && attempt === 1) return void response.writeHead(503).end();
      if (attempt === 1 && (to === 'slow' || to === 'dying')) return; // never responds
      sent.add(to);
      response.end();
    });
    const mails = conclave.queue<{ readonly to: string }>('mails');
    const quickly = { 'timeoutMs: 30_000': 'timeoutMs: 2_000', 'Dead, 60_000': 'Dead, 100' };
    const start = () => programs.start('jobs', { MAIL_URL: service.url }, quickly);
    const [first, second] = [start(), start()];
    await mails.enqueueAll(['busy', 'slow', 'bob'].map((to) => ({ value: { to }, id: `welcome/${to}` })));
    await until(() => first.stderr.includes('conclave queue dead mails'), 'the failure is reported');
    await vi.waitFor(
      () => expect(first.stderr + second.stderr).toMatch(/welcome\/bob .*no such address/),
      pollOptions,
    );

    await mails.enqueue({ to: 'dying' }, { id: 'welcome/dying' });
    await until(() => tries.has('dying'), 'a worker has it');
    const holder = (await mails.inspect()).running.find(({ id }) => id === 'welcome/dying')?.holder?.pid;
    const [killed, left] = holder === first.child.pid ? [first, second] : [second, first];
    killed.child.kill('SIGKILL');
    await killed.ended;
    await revokeSessions(conclave, killed);
    isFixed = true;
    await runSnippet(commandsOf('jobs'), new URL(endpoint).host);

    await until(() => sent.size === 4, 'all mails are sent', 30_000);
    expect([...sent].sort()).toEqual(['bob', 'busy', 'dying', 'slow']);
    left.child.kill('SIGTERM');
    expect((await left.ended).status).toBe(0);
    service.server.closeAllConnections();
    service.server.close();
  });

  it.concurrent('services: instances discover each other, stop calling one that shut down, and skip one that was killed', async () => {
    // A killed instance refuses connections immediately, so the timeout could only affect a live instance.
    const longTimeout = { 'timeout(1_000)': 'timeout(30_000)' };
    const served = await Promise.all([1, 2, 3].map(() => programs.serve('services', longTimeout)));
    const instances = served.map(({ program }) => program);
    const request = async (): Promise<string> => (await fetch(served[0]!.url)).text();
    const pids = instances.map(({ child }) => child.pid);
    const responders = new Set<string>();
    await until(async () => {
      responders.add(await request().catch(() => ''));
      return pids.every((pid) => responders.has(`250 cents, from ${pid}`));
    }, 'all three respond');

    instances[2]!.child.kill('SIGKILL');
    for (let turn = 0; turn < 10; turn++) expect(await request()).toMatch(/^250 cents, from \d+$/);
    await revokeSessions(conclave, instances[2]!);
    instances[1]!.child.kill('SIGTERM');
    expect(await instances[1]!.ended).toMatchObject({ status: 0, stderr: '' });
    await vi.waitFor(
      async () => expect((await conclave.group('prices').members()).members).toHaveLength(1),
      pollOptions,
    );
    expect(await request()).toBe(`250 cents, from ${pids[0]}`);
    instances[0]!.child.kill('SIGTERM');
    expect(await instances[0]!.ended).toMatchObject({ status: 0, stderr: '' });
  });
});

describe('a deploy lets a running request finish', () => {
  /** Moves a program into its own namespace, and makes its drain timeout outlast any stall of the machine. */
  const inDeploy = (shutdown: string, drain: string): Record<string, string> => ({
    'sessionTtlMs: 60000': "sessionTtlMs: 60000, namespace: 'deploy'",
    [shutdown]: `stopping.addEventListener('abort', () => console.log('stopping')); conclave.${drain}`,
  });
  const longTimeout = 'shutdownOnSignals({ drainTimeoutMs: 60_000';

  it.concurrent('jobs: the mail is sent once', async () => {
    using service = await OutsideService.start();
    const delay = service.delayNext();
    const changes = inDeploy('shutdownOnSignals({ drainTimeoutMs: 35_000', longTimeout);
    const worker = programs.start('jobs', { MAIL_URL: service.urlFor('worker') }, changes);
    await using deploy = conclave.inNamespace('deploy');
    await deploy.queue('mails').enqueue({ to: 'ann' }, { id: 'welcome/ann' });
    await until(() => delay.call !== undefined, 'the request is in flight');

    worker.child.kill('SIGTERM');
    await worker.printed('stopping');
    delay.end();

    expect(await worker.ended).toMatchObject({ status: 0, stderr: '' });
    expect(service.calls).toMatchObject([{ state: 'completed' }]);
    expect(await deploy.queue('mails').get('welcome/ann')).toMatchObject({ state: 'completed' });
  });

  it.concurrent('polling leader: the items of the last poll are processed and committed', async () => {
    using feed = await OutsideService.start(() => [{ id: 7, title: 'seven' }]);
    const delay = feed.delayNext();
    const changes = inDeploy('shutdownOnSignals(', `${longTimeout} }`);
    const leader = programs.start('guide/elections#5', { FEED_URL: feed.urlFor('leader') }, changes);
    await until(() => delay.call !== undefined, 'the request is in flight');

    leader.child.kill('SIGTERM');
    await leader.printed('stopping');
    delay.end();

    expect(await leader.ended).toEqual({ status: 0, stdout: 'stopping\n7: seven\n', stderr: '' });
    expect(feed.calls).toMatchObject([{ state: 'completed' }]);
    expect(toText((await conclave.store.get('deploy/app:feed-seen')).kvs[0]!.value)).toBe('7');
  });

  it.concurrent('services: the instance deregisters, and still responds', async () => {
    using other = await OutsideService.start(() => 250);
    const delay = other.delayNext();
    await using deploy = conclave.inNamespace('deploy');
    await deploy.group('prices').join(other.urlFor('instance'));
    const { program, url } = await programs.serve('services', {
      ...inDeploy('shutdownOnSignals({', `${longTimeout},`),
      'timeout(1_000)': 'timeout(60_000)',
      'present = members;':
        "{ present = members.filter(({ value }) => value.endsWith('/instance')); console.log('watching'); }",
    });
    await program.printed('watching');
    const response = fetch(url).then((each) => each.text());
    await until(() => delay.call !== undefined, 'the request is in flight');

    program.child.kill('SIGTERM');
    await untilRefused(url);
    expect((await deploy.group('prices').members()).members).toHaveLength(1);
    delay.end();

    expect(await response).toBe('250');
    expect(await program.ended).toMatchObject({ status: 0, stderr: '' });
  });
});

describe('while etcd is intermittently unavailable', () => {
  it.concurrent('jobs: the worker outlasts an outage', async ({ onTestFinished }) => {
    await using own = await Cluster.start();
    await using producer = await connect({ endpoints: own.endpoints, sessionTtlMs: 60_000 });
    using service = await OutsideService.start();
    const others = new RecipePrograms({ endpoint: own.endpoints[0]! });
    onTestFinished(() => others[Symbol.asyncDispose](), 30_000); // also runs if the test times out
    const env = { MAIL_URL: service.urlFor('worker') };
    const worker = others.start('jobs', env, { 'Dead, 60_000': 'Dead, 500' });
    const mails = producer.queue('mails');
    const send = async (to: string): Promise<void> => {
      await mails.enqueue({ to }, { id: to });
      expect(await mails.waitFor(to)).toMatchObject({ state: 'completed' });
    };
    await send('ann');

    own.stop(0);
    await until(() => worker.stderr.includes('cannot count dead letters'), 'the check fails', 30_000);
    own.cont(0);

    await send('bob');
    worker.child.kill('SIGTERM');
    expect((await worker.ended).status).toBe(0);
  });

  it.concurrent('services: calls succeed during an outage, and while the group is empty after it', async ({
    onTestFinished,
  }) => {
    await using own = await Cluster.start();
    await using instance = await connect({ endpoints: own.endpoints, sessionTtlMs: 60_000 });
    using prices = await OutsideService.start(() => 250);
    const membership = await instance.group('prices').join(prices.urlFor('instance'));
    const others = new RecipePrograms({ endpoint: own.endpoints[0]! });
    onTestFinished(() => others[Symbol.asyncDispose](), 30_000); // also runs if the test times out
    const { program: client, url } = await others.serve('services', {
      'await instances.join(': '(',
      'timeout(1_000)': 'timeout(30_000)',
      'present = members;': 'present = members; console.log(`${members.length} listed`);',
    });
    const request = async (): Promise<string> => (await fetch(url)).text();
    await client.printed('1 listed');

    own.stop(0);
    expect(await request()).toBe('250');
    own.cont(0);
    await membership.leave(); // a lost session has this effect too, but too briefly to send a request
    await client.printed('0 listed');

    expect(await request()).toBe('250');
  });

  it.concurrent('feature flags: a change reaches a running process, and an invalid value or an etcd outage changes nothing', async ({
    onTestFinished,
  }) => {
    await using own = await Cluster.start();
    const others = new RecipePrograms({ endpoint: own.endpoints[0]! });
    onTestFinished(() => others[Symbol.asyncDispose](), 30_000); // also runs if the test times out
    const { program: shop, url } = await others.serve('guide/configuration#2');
    const shown = async (user: number): Promise<string> => (await fetch(`${url}/${user}`)).text();
    const users = Array.from({ length: 50 }, (_, user) => user);
    const newOnes = async (): Promise<number[]> => {
      const pages = await Promise.all(users.map(shown));
      return users.filter((user) => pages[user] === 'the new checkout');
    };
    expect(await newOnes()).toEqual([]);

    await runSnippet(commandsOf('guide/configuration'), new URL(own.endpoints[0]!).host);
    await vi.waitFor(async () => expect(await newOnes()).not.toEqual([]), pollOptions);
    const some = await newOnes();
    expect(some.length).toBeLessThan(15);
    const env = { CONCLAVE_ENDPOINTS: own.endpoints[0] };
    expect((await command(['kv', 'put', 'conclave/config/flags', '{ "new-checkout": '], env)).status).toBe(0);
    own.stop(0);
    expect(await newOnes()).toEqual(some);

    own.cont(0);
    shop.child.kill('SIGTERM');
    expect(await shop.ended).toMatchObject({ status: 0, stderr: '' });
  });

  it.concurrent('probes: liveness passes regardless of etcd, and readiness passes only while etcd responds', async ({
    onTestFinished,
  }) => {
    await using own = await Cluster.start();
    const others = new RecipePrograms({ endpoint: own.endpoints[0]! });
    onTestFinished(() => others[Symbol.asyncDispose](), 30_000); // also runs if the test times out
    own.stop(0);
    const { program: starting } = await others.serve('kubernetes-probes');
    starting.child.kill('SIGTERM');
    expect((await starting.ended).status, 'PID 1 needs a handler').toBe(143);

    const { program: pod, url } = await others.serve('kubernetes-probes', {
      'sleep(5_000)': delayEndedByStdin,
    });
    const probe = async (path: string): Promise<number> => (await fetch(`${url}/${path}`)).status;
    expect(await probe('live')).toBe(200);
    await vi.waitFor(async () => expect(await probe('ready')).toBe(503), pollOptions);

    own.cont(0);
    await vi.waitFor(async () => expect(await probe('ready')).toBe(200), pollOptions);
    own.stop(0);
    await vi.waitFor(async () => expect(await probe('ready')).toBe(503), pollOptions);
    expect(await probe('live')).toBe(200);

    own.cont(0);
    await vi.waitFor(async () => expect(await probe('ready')).toBe(200), pollOptions);
    pod.child.kill('SIGTERM');
    await vi.waitFor(async () => expect(await probe('ready')).toBe(503), pollOptions);
    expect(await probe('orders')).toBe(200);
    pod.feed('\n');
    expect(await pod.ended).toMatchObject({ status: 0, stderr: '' });
  });
});
