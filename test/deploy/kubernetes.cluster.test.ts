import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, onTestFinished, vi } from 'vitest';

import { lacks as lacksTool } from '../evidence/chaos/rig/tools.js';
import { root, run } from '../project/program.js';
import { lacks } from '../support/rig/etcd-version.js';
import { CommandLine } from './command-line.js';
import { deployedSeries } from './deployed-series.js';
import { etcdSeries } from './etcd-series.js';
import { Hosts, type Running } from './hosts.js';
import { type CronJob, manifest, patched, Pod, type PodSpec, type StatefulSet } from './kubernetes.js';
import { documentedBlock, enableAuthentication } from './readme.js';
import { revisionBump } from './revision-bump.js';

const skipReason = lacksTool('netns') ?? lacks(deployedSeries);
const { spec } = manifest('etcd.yaml', 'StatefulSet') as StatefulSet;
const names = Array.from({ length: spec.replicas }, (_, ordinal) => `etcd-${ordinal}`);
/** The index of the host that runs the etcd clients. It follows the members' hosts. */
const outside = names.length;
const asRoot = ['etcdctl', '--user=root:secret'];

let folder: string;
let hosts: Hosts;
let conclave: CommandLine;
let members: Running[];

beforeAll(async () => {
  if (skipReason !== undefined) return;
  folder = mkdtempSync(join(tmpdir(), 'conclave-deploy-'));
  await run('sh', [join(root, 'deploy/certificates.sh'), 'shop'], { cwd: folder });
  // The bare service name may resolve to any member.
  const known = names.map((name, ordinal) => [name, `${name}.etcd`, ...(ordinal === 0 ? ['etcd'] : [])]);
  hosts = await Hosts.create(folder, [...known, ['program']]);
  const endpoints = names.map((name) => `https://${name}.etcd:2379`);
  conclave = new CommandLine(hosts, outside, folder, endpoints);
  members = await start(spec.template.spec);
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

function podOf(name: string, pod: PodSpec): Pod {
  const claims = spec.volumeClaimTemplates.map(({ metadata }) => [metadata.name, `${metadata.name}-${name}`]);
  return new Pod(pod, {
    folder,
    fields: { 'metadata.name': name },
    claims: Object.fromEntries(claims) as Record<string, string>,
  });
}

/**
 * Starts all members concurrently, as `podManagementPolicy: Parallel` specifies. Resolves when they are
 * ready.
 */
async function start(pod: PodSpec): Promise<Running[]> {
  return Promise.all(
    names.map(async (name, host) => {
      const { initContainers, containers } = podOf(name, pod);
      for (const each of initContainers) await hosts.start(host, each).done();
      const member = hosts.start(host, containers[0]!);
      await responds(host, podOf(name, pod).probe('readinessProbe'), 200);
      return member;
    }),
  );
}

/** Runs the containers of the CronJob in order, and resolves with the output of the last one. */
async function runSnapshotJob(name: string, env: Readonly<Record<string, string>> = {}): Promise<string> {
  const job = manifest('snapshot.yaml', 'CronJob') as CronJob;
  const fields = { "metadata.labels['batch.kubernetes.io/job-name']": name };
  const { initContainers, containers } = new Pod(job.spec.jobTemplate.spec.template.spec, { folder, fields });
  for (const each of initContainers)
    await hosts.start(outside, { ...each, env: { ...each.env, ...env } }).done();
  return hosts.start(outside, containers[0]!).done();
}

/** Emulates `kubectl exec etcd-0`. */
function exec(command: readonly string[]): Promise<string> {
  return hosts.start(0, { ...podOf('etcd-0', spec.template.spec).containers[0]!, command }).done();
}

/** Returns the metrics of the member that the snapshot job connects to. */
function etcdMetrics(): Promise<string> {
  const scrape = `fetch('http://etcd:2381/metrics').then((r) => r.text()).then(console.log)`;
  return hosts.program(outside, [process.execPath, '-e', scrape]).done();
}

async function sentSnapshots(): Promise<number> {
  return Number(
    /^grpc_server_handled_total\{grpc_code="OK",grpc_method="Snapshot",.* (\d+)$/m.exec(
      await etcdMetrics(),
    )?.[1],
  );
}

it('etcd exports the series that the alerts use, even before the first snapshot', async () => {
  const lines = (await etcdMetrics()).split('\n');
  for (const { __name__: name = '', ...labels } of etcdSeries) {
    const parts = [name, ...Object.entries(labels).map(([label, value]) => `${label}="${value}"`)];
    expect(
      lines.some((line) => parts.every((part) => line.includes(part))),
      name,
    ).toBe(true);
  }
});

it('the doctor finds no problems in the cluster that the manifests start', async () => {
  await conclave.expectHealthy();
});

it('conclave ui passes its readiness probe, and requires its token to serve metrics to another host', async () => {
  const token = '0123456789abcdef';
  mkdirSync(join(folder, 'secrets/conclave-ui'));
  writeFileSync(join(folder, 'secrets/conclave-ui/token'), token);
  const { template } = (manifest('ui.yaml', 'Deployment') as StatefulSet).spec;
  const pod = new Pod(template.spec, { folder, fields: {} });
  const ui = hosts.start(outside, pod.containers[0]!);
  await Promise.race([responds(outside, pod.probe('readinessProbe'), 200), ui.done()]);

  const url = 'http://program:8379/metrics';
  await responds(0, url, 401);
  const scrape = `fetch('${url}', { headers: { authorization: 'Bearer ${token}' } }).then((r) => r.text()).then(console.log)`;
  expect(await hosts.program(0, [process.execPath, '-e', scrape]).done()).toContain('conclave_up 1');
  await ui.kill();
});

it('with authentication, the CronJob saves snapshots while its user has the root role', async () => {
  for (const command of enableAuthentication) await exec(command);
  await exec([...asRoot, 'user', 'revoke-role', 'backup', 'root']);
  await expect(runSnapshotJob('denied')).rejects.toThrow('permission denied');
  expect(await sentSnapshots()).toBe(0);

  await exec([...asRoot, 'user', 'grant-role', 'backup', 'root']);

  expect(await runSnapshotJob('allowed')).toContain('allowed.db');
  await expect.poll(sentSnapshots).toBe(1);
});

it('on a full volume, the CronJob deletes the oldest snapshots, but never the last intact one', async () => {
  const volume = join(folder, 'disks/etcd-snapshots');
  const shell = (script: string): Promise<string> => run('sh', ['-euc', script], { cwd: volume });
  const fillWith = (file: string): Promise<string> => shell(`! cat /dev/zero > ${file}`);
  const save = (name: string): Promise<string> => runSnapshotJob(name, { ROOM_MIB: '1' });
  await run('mount', ['-t', 'tmpfs', '-o', 'size=4m', 'tmpfs', volume], { cwd: folder });
  onTestFinished(async () => {
    await run('umount', [volume], { cwd: folder });
  });
  await save('5');
  await shell(
    'for n in 1 2 3; do head -c 600K /dev/zero > $n.db; touch -d "$((9 - n)) hours ago" $n.db; done',
  );

  await fillWith('failed.db.part');
  await save('6');
  expect(readdirSync(volume).sort()).toEqual(['1.db', '2.db', '3.db', '5.db', '6.db']);

  await fillWith('other');
  await save('7');
  expect(readdirSync(volume).sort()).toEqual(['3.db', '5.db', '6.db', '7.db', 'other']);

  await shell('rm 3.db 5.db 6.db; touch -d "9 days ago" 7.db');
  await fillWith('damaged.db');
  await expect(save('8')).rejects.toThrow('no space left');
  expect(readdirSync(volume).sort()).toEqual(['7.db', 'damaged.db', 'other']);

  await shell('rm other damaged.db');
  await save('9');
  expect(readdirSync(volume)).toEqual(['9.db']);

  // The volume is smaller than the default ROOM_MIB, but almost empty.
  await save('10');
  await runSnapshotJob('11');
  expect(readdirSync(volume).sort()).toEqual(['10.db', '11.db', '9.db']);
});

it('a member that lost its disk rejoins with the ConfigMap in the README', async () => {
  const [, name, variable = '', value = ''] =
    /configmap (\S+) --from-literal=(\w+)=(\w+)/.exec(documentedBlock('commands: replace a member')) ?? [];
  expect(spec.template.spec.containers[0]?.envFrom).toEqual([{ configMapRef: { name, optional: true } }]);
  // etcd rejects changes until its members have been connected for five seconds.
  const member = (...words: string[]): Promise<string> =>
    vi.waitFor(() => exec([...asRoot, 'member', ...words]), { timeout: 60_000, interval: 500 });
  const [id = ''] = /^\w+(?=, started, etcd-2)/m.exec(await member('list')) ?? [];
  await members[2]!.kill();
  await member('remove', id);
  rmSync(join(folder, 'disks/data-etcd-2'), { recursive: true });
  const pod = podOf('etcd-2', spec.template.spec);
  const joining = { ...pod.containers[0]!, env: { ...pod.containers[0]!.env, [variable]: value } };
  expect(await hosts.start(2, joining).ended).not.toBe(0);

  await member('add', 'etcd-2', '--peer-urls=https://etcd-2.etcd:2380');

  // The kubelet restarts it if the peer that it asks has not applied the change yet.
  await vi.waitFor(() => {
    members[2] = hosts.start(2, joining);
    return Promise.race([responds(2, pod.probe('readinessProbe'), 200), members[2].done()]);
  }, 60_000);
});

it('restoring a snapshot from the CronJob recovers the data, and fencing tokens keep increasing', async () => {
  await conclave.run('queue', 'push', 'receipts', 'to print');
  expect(await runSnapshotJob('etcd-snapshot-1')).toContain('etcd-snapshot-1.db');
  const before = await conclave.token();

  const filledIn = (pod: PodSpec, bump = ''): PodSpec =>
    JSON.parse(JSON.stringify(pod).replace('NAME.db', 'etcd-snapshot-1.db').replace('BUMP', bump)) as PodSpec;
  const status = (manifest('snapshot-status.yaml', 'Pod') as { readonly spec: PodSpec }).spec;
  const [reader] = new Pod(filledIn(status), { folder, fields: {} }).containers;
  const bump = await revisionBump(await hosts.start(outside, reader!).done());

  await Promise.all(members.map((member) => member.kill()));
  for (const name of names) rmSync(join(folder, 'disks', `data-${name}`), { recursive: true });
  const restore = (manifest('restore.yaml') as StatefulSet).spec.template.spec;
  members = await start(filledIn(patched(spec.template.spec, restore), bump));

  expect(await conclave.run('queue', 'jobs', 'receipts')).toContain('to print');
  expect(await conclave.token()).toBeGreaterThan(before);
});

it('a member that waits for a quorum passes its startup and liveness probes, but is not ready', async () => {
  await Promise.all(members.map((member) => member.kill()));
  const [first = ''] = names;
  const pod = podOf(first, spec.template.spec);
  hosts.start(0, pod.containers[0]!);

  await responds(0, pod.probe('startupProbe'), 200);
  await responds(0, pod.probe('livenessProbe'), 200);
  await responds(0, pod.probe('readinessProbe'), 503);
});

/** Polls a URL from a host until the response has the expected status. */
async function responds(host: number, url: string, expected: number): Promise<void> {
  const script = 'fetch(process.argv[1]).then(({ status }) => console.log(status))';
  await vi.waitFor(
    async () => {
      const status = await hosts.program(host, [process.execPath, '-e', script, url]).done();
      expect(Number(status)).toBe(expected);
    },
    { timeout: 60_000, interval: 200 },
  );
}
