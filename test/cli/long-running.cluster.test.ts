import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { type Conclave, connect, prefix } from '../../src/index.js';
import { Cluster } from '../support/rig/cluster.js';
import { Proxy } from '../support/rig/proxy.js';
import { guardMs } from '../support/rig/timeouts.js';
import { ConclaveProgram, until } from './conclave-program.js';

interface Row {
  readonly command: string;
  /** Makes the command wait. */
  readonly block?: () => Promise<unknown>;
  /** Gives the command something to do. */
  readonly trigger: () => Promise<unknown>;
  /** What it then prints. @default it exits with 0 */
  readonly output?: string;
  /** Set if even a final error is only reported. */
  readonly neverEnds?: true;
}

let cluster: Cluster;
let root: Conclave;
/** The client for whose holds the commands wait. */
let blocker: Conclave;
let passwordFile: string;
let running: Running[];

const unblock = (): Promise<void> => blocker.close();
const child = '--ttl 10m -- true';

const rows: readonly Row[] = [
  { command: `lock a ${child}`, block: () => blocker.mutex('a').acquire(), trigger: unblock },
  { command: `lock b c ${child}`, block: () => blocker.mutex('b').acquire(), trigger: unblock },
  { command: `rwlock a --read ${child}`, block: () => blocker.rwLock('a').write.acquire(), trigger: unblock },
  {
    command: `semaphore a --limit 1 ${child}`,
    block: () => blocker.semaphore('a', { limit: 1 }).acquire(),
    trigger: unblock,
  },
  { command: `elect a ${child}`, block: () => blocker.election('a').campaign(''), trigger: unblock },
  { command: 'barrier wait a', block: () => root.gate('a').close(), trigger: () => root.gate('a').open() },
  { command: 'barrier await a --count 1', trigger: () => root.latch('a', { count: 1 }).arrive() },
  { command: 'barrier meet a --parties 2', trigger: () => root.cyclicBarrier('a', { parties: 2 }).wait() },
  { command: 'elect b --observe', trigger: () => root.election('b').campaign('ada'), output: 'ada' },
  { command: 'members a --watch', trigger: () => root.group('a').join('ada'), output: 'ada' },
  {
    command: 'kv watch conclave/a --rev 1',
    trigger: () => root.store.put('conclave/a', 'ada'),
    output: 'ada',
  },
  { command: 'ls --watch', trigger: () => root.mutex('listed').acquire(), output: 'listed' },
  { command: 'status --watch', trigger: () => root.gate('deploy').close(), output: 'deploy' },
  { command: 'queue stat a --watch', trigger: () => root.queue('a').enqueue(1), output: '1 ready' },
  { command: 'queue work b --ttl 10m -- cat', trigger: () => root.queue('b').enqueue('ada'), output: 'ada' },
  {
    command: `queue work c --until-empty ${child}`,
    block: () =>
      root
        .queue('c')
        .enqueue(1)
        .then(() => root.queue('c').pause()),
    trigger: () => root.queue('c').resume(),
  },
  // A large number is read a second time.
  { command: 'config watch a', trigger: () => root.config('a').set(1e30, { force: true }), output: '1e+30' },
  { command: 'ui --port 0', trigger: () => root.queue('shown').enqueue(1), output: 'shown', neverEnds: true },
];

/** A command that reaches etcd through two endpoints of its own. */
interface Running extends Row {
  readonly program: ConclaveProgram;
  readonly proxies: readonly Proxy[];
}

beforeEach(async () => {
  running = [];
  cluster = await Cluster.start({ rootPassword: 'root' });
  const login = { endpoints: cluster.endpoints, username: 'root', password: 'root', sessionTtlMs: 600_000 };
  [root, blocker] = await Promise.all([connect(login), connect(login)]);
  const { roles, users } = root.store.auth;
  await roles.add('app');
  await roles.grantPermission('app', prefix('conclave/'), 'readwrite');
  await users.add('app', { password: 'old' });
  await users.grantRole('app', 'app');
  passwordFile = join(cluster.directory(0), 'password');
  writeFileSync(passwordFile, 'old');
});

afterEach(async () => {
  for (const { program, proxies } of running)
    for (const each of [program, ...proxies]) await each[Symbol.asyncDispose]();
  await Promise.all([root.close(), blocker.close()]);
  await cluster.dispose();
});

/** Starts the commands, and resolves once each has opened a watch or printed something. */
async function startAll(
  password: Record<string, string> = { CONCLAVE_PASSWORD_FILE: passwordFile },
): Promise<void> {
  for (const row of rows) {
    await row.block?.();
    const proxies = await Promise.all([0, 1].map(() => Proxy.start(cluster.endpoints[0]!)));
    const endpoints = proxies.map(({ endpoint }) => endpoint).join();
    const env = { CONCLAVE_ENDPOINTS: endpoints, CONCLAVE_USERNAME: 'app', ...password };
    const before = await countWatchStreams();
    const program = new ConclaveProgram(row.command.split(' '), env);
    running.push({ ...row, program, proxies });
    await until(async () => {
      if (row.command.startsWith('ls')) return program.stdout !== '';
      await outputOf(program); // the dashboard reads etcd only on demand
      return (await countWatchStreams()) > before;
    }, `${row.command} starts`);
  }
}

async function countWatchStreams(): Promise<number> {
  const metrics = await (await fetch(`${cluster.endpoints[0]!}/metrics`)).text();
  return Number(/^grpc_server_started_total\{grpc_method="Watch".* (\d+)$/m.exec(metrics)?.[1]);
}

/** Returns what a command has printed, or the metrics of the dashboard. */
async function outputOf({ stdout }: ConclaveProgram): Promise<string> {
  const [url] = /(?<=^Open )[^#\s]+/.exec(stdout) ?? [];
  return url === undefined ? stdout : (await fetch(`${url}metrics`)).text();
}

async function expectAll(condition: (each: Running) => boolean | Promise<boolean>): Promise<void> {
  const others = async (): Promise<readonly string[]> => {
    const results = await Promise.all(running.map(async (each) => condition(each)));
    return running
      .filter((_, i) => !results[i])
      .map(({ command, program }) => `${command}: status ${program.child.exitCode}, ${program.stderr}`);
  };
  await expect.poll(others, { timeout: guardMs }).toEqual([]);
}

async function hasReacted({ program, output }: Running): Promise<boolean> {
  const { exitCode } = program.child;
  return output === undefined
    ? exitCode === 0
    : exitCode === null && (await outputOf(program)).includes(output);
}

const triggerAll = (): Promise<unknown> => Promise.all(rows.map(({ trigger }) => trigger()));
const allProxies = (): readonly Proxy[] => running.flatMap(({ proxies }) => proxies);
const changePassword = (): Promise<unknown> => root.store.auth.users.changePassword('app', 'new');

it('uses another endpoint if one fails', async () => {
  await startAll();
  for (const { proxies } of running)
    await proxies.toSorted((a, b) => b.connections - a.connections)[0]!.set('refuse');
  await triggerAll();
  await expectAll(hasReacted);
});

it('reports an outage, and continues after it', async () => {
  await startAll();
  for (const proxy of allProxies()) await proxy.set('refuse');
  await expectAll(({ program }) => program.stderr.includes('Retrying'));
  for (const proxy of allProxies()) await proxy.set('pass');
  await triggerAll();
  await expectAll(hasReacted);
});

it('reports a rejected password, and continues once its file is updated', async () => {
  await startAll();
  await changePassword();
  for (const proxy of allProxies()) proxy.cut();
  await expectAll(({ program }) => /password.*Retrying/.test(program.stderr));
  writeFileSync(passwordFile, 'new');
  await triggerAll();
  await expectAll(hasReacted);
});

it('waits for the new password if an open watch delivers its event first', async () => {
  await startAll();
  await changePassword();
  const triggered = triggerAll();
  await expectAll((each) => each.program.stderr.includes('password') || hasReacted(each));
  writeFileSync(passwordFile, 'new');
  await expectAll(hasReacted);
  await triggered;
});

it.each([
  ['a fixed password is rejected', { CONCLAVE_PASSWORD: 'old' }, changePassword],
  ['the role is revoked', undefined, () => root.store.auth.users.revokeRole('app', 'app')],
])('exits with 77 if %s', async (_, password, reject) => {
  await startAll(password);
  await reject();
  for (const proxy of allProxies()) proxy.cut();
  await expectAll(async ({ program, neverEnds }) => {
    const isReported = /password|permission denied|conclave_up 0/.test(
      program.stderr + (await outputOf(program)),
    );
    return isReported && program.child.exitCode === (neverEnds ? null : 77);
  });
});
