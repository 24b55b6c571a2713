import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest';

import { lacks as lacksTool } from '../evidence/chaos/rig/tools.js';
import { root, run } from '../project/program.js';
import { lacks } from '../support/rig/etcd-version.js';
import { CommandLine } from './command-line.js';
import { Hosts, type Running } from './hosts.js';
import { type CronJob, manifest, patched, Pod, type PodSpec, type StatefulSet } from './kubernetes.js';
import { revisionBump } from './revision-bump.js';

const skipReason = lacksTool('netns') ?? lacks('3.6');
const { spec } = manifest('etcd.yaml', 'StatefulSet') as StatefulSet;
const names = Array.from({ length: spec.replicas }, (_, ordinal) => `etcd-${ordinal}`);
/** The index of the host that runs the etcd clients. It follows the members' hosts. */
const outside = names.length;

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

it('restoring a snapshot from the CronJob recovers the data, and fencing tokens keep increasing', async () => {
  await conclave.run('queue', 'push', 'receipts', 'to print');
  const job = manifest('snapshot.yaml', 'CronJob') as CronJob;
  const { initContainers, containers } = new Pod(job.spec.jobTemplate.spec.template.spec, {
    folder,
    fields: { "metadata.labels['batch.kubernetes.io/job-name']": 'etcd-snapshot-1' },
  });
  for (const each of initContainers) await hosts.start(outside, each).done();
  expect(await hosts.start(outside, containers[0]!).done()).toContain('etcd-snapshot-1.db');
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
