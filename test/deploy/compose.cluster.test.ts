import { mkdtempSync, readdirSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, vi } from 'vitest';

import { releases } from '../../scripts/etcd-versions.js';
import { lacks as lacksTool } from '../evidence/chaos/rig/tools.js';
import { root, run } from '../project/program.js';
import { lacks } from '../support/rig/etcd-version.js';
import { CommandLine } from './command-line.js';
import { containerOf, documentedCommands, services } from './compose.js';
import { deployedSeries } from './deployed-series.js';
import { Hosts, type Running } from './hosts.js';
import { enableAuthentication } from './readme.js';
import { revisionBump } from './revision-bump.js';

const skipReason = lacksTool('netns') ?? lacks(deployedSeries) ?? lacks('3.6');
const names = Object.keys(services);

let folder: string;
let hosts: Hosts;
let conclave: CommandLine;
let members: readonly Running[] = [];

beforeAll(async () => {
  if (skipReason !== undefined) return;
  folder = mkdtempSync(join(tmpdir(), 'conclave-deploy-'));
  await run('sh', [join(root, 'deploy/certificates.sh')], { cwd: folder });
  hosts = await Hosts.create(folder, [...names.map((name) => [name]), ['program']]);
  const endpoints = names.map((name) => `https://${name}:2379`);
  conclave = new CommandLine(hosts, names.length, folder, endpoints);
});
beforeEach((context) => {
  if (skipReason !== undefined) context.skip(skipReason);
});
afterEach(async () => {
  if (skipReason === undefined) await conclave.checkSameHashes(members);
});
afterAll(async () => {
  if (skipReason !== undefined) return;
  await hosts[Symbol.asyncDispose]();
  rmSync(folder, { recursive: true, force: true });
});

/** Emulates a `docker compose` command. */
async function compose([command, ...words]: readonly string[]): Promise<void> {
  const service = words.findIndex((word) => names.includes(word));
  const host = names.indexOf(words[service] ?? '');
  switch (`${command} ${words.slice(0, service < 0 ? undefined : service).join(' ')}`) {
    case 'up --wait':
      members = names.map((name, each) => hosts.start(each, containerOf(name, folder)));
      await Promise.all(names.map(healthy));
      return;
    case 'down --volumes':
      await Promise.all(members.map((member) => member.kill()));
      rmSync(join(folder, 'disks'), { recursive: true });
      return;
    case 'exec -T':
    case 'run --rm':
      await hosts.start(host, containerOf(names[host]!, folder, words.slice(service + 1))).done();
      return;
    default:
      throw new Error(`not known here: docker compose ${[command, ...words].join(' ')}`);
  }
}

async function healthy(name: string, host: number): Promise<void> {
  const check = containerOf(name, folder, services[name]!.healthcheck.test.slice(1));
  await vi.waitFor(() => hosts.start(host, check).done(), { timeout: 60_000, interval: 200 });
}

async function runBlock(block: string, env?: Readonly<Record<string, string>>): Promise<void> {
  for (const command of await documentedCommands(block, folder, env)) await compose(command);
}

it('the doctor finds no problems in the cluster that compose.yaml starts', async () => {
  await runBlock('start');
  await conclave.expectHealthy();
});

it('a cluster of etcd 3.6 without corruption checks is upgraded one member at a time, and keeps its data', async () => {
  await compose(['down', '--volumes']);
  const running = names.map((name, host) => {
    const { env, ...container } = containerOf(name, folder);
    const image = `quay.io/coreos/etcd:v${releases['3.6']}`;
    return hosts.start(host, { ...container, image, env: { ...env, ETCD_FEATURE_GATES: '' } });
  });
  members = running;
  await Promise.all(names.map(healthy));
  await conclave.run('queue', 'push', 'letters', 'to send');

  for (const [host, name] of names.entries()) {
    await running[host]!.kill();
    running[host] = hosts.start(host, containerOf(name, folder));
    await healthy(name, host);
    expect(await conclave.run('doctor', '--ttl', '10m')).toMatch(/^ok +consistency/m);
  }

  await conclave.expectHealthy();
  expect(await conclave.run('queue', 'jobs', 'letters')).toContain('to send');
});

it('the restore procedure in the README recovers the data, and fencing tokens keep increasing if it is repeated', async () => {
  await conclave.run('queue', 'push', 'receipts', 'to print');
  await runBlock('save');
  const [snapshot = ''] = readdirSync(join(folder, 'snapshots'));
  const status = ['etcdutl', 'snapshot', 'status', '--write-out=json', `/snapshots/${snapshot}`];
  let latest = await conclave.token();

  for (let restores = 0; restores < 2; restores++) {
    const bump = await revisionBump(await hosts.start(0, containerOf('etcd-0', folder, status)).done());
    await runBlock('restore', { SNAPSHOT: snapshot, BUMP: bump });

    expect(await conclave.run('queue', 'jobs', 'receipts')).toContain('to print');
    const token = await conclave.token();
    expect(token).toBeGreaterThan(latest);
    latest = await conclave.token();
  }
});

it('with authentication, the members stay healthy, and saving a snapshot keeps the newest 48', async () => {
  for (const command of enableAuthentication) await compose(['exec', '-T', 'etcd-0', ...command]);
  const snapshots = join(folder, 'snapshots');
  for (const file of readdirSync(snapshots)) rmSync(join(snapshots, file));
  const old = Array.from({ length: 50 }, (_, minute) => `2000-01-01-${1000 + minute}.db`);
  for (const [time, file] of ['failed.db.part', ...old].entries()) {
    writeFileSync(join(snapshots, file), '');
    utimesSync(join(snapshots, file), time, time);
  }

  await runBlock('save');

  expect(readdirSync(snapshots).sort()).toEqual([...old.slice(3), expect.stringMatching(/\.db$/)]);
  await Promise.all(names.map(healthy));
});
