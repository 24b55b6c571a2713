import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';

import { Random } from '../../../../src/testing/random.js';
import { figure } from '../../../support/rig/figure.js';
import { guardMs, pollOptions } from '../../../support/rig/timeouts.js';
import { nemesisNamed } from '../nemesis/nemeses.js';
import { until } from '../scenarios/until.js';
import { callGateway, putByGateway, revisionByGateway } from './gateway.js';
import type { Undo } from './links.js';
import { between, client, from, member } from './node.js';
import { Probe } from './probe.js';
import { Rig } from './rig.js';
import { skipIf } from './skip.js';
import { lacks, type Tool } from './tools.js';

const skipReason = Rig.lacks('loopback');

describe('a cluster and clients on loopback', () => {
  let rig: Rig;
  let probes: Probe[];
  beforeAll(async () => {
    if (skipReason !== undefined) return;
    rig = await Rig.start({ tier: 'loopback', clients: 2 });
    probes = await Promise.all([0, 1].map((slot) => Probe.start(rig, slot)));
  });
  beforeEach(skipIf(skipReason));
  afterEach(async () => {
    if (skipReason === undefined) await rig.heal();
  });
  afterAll(async () => {
    if (skipReason === undefined) await rig[Symbol.asyncDispose]();
  });

  const inject = (name: string): Promise<Undo> =>
    nemesisNamed(name).inject({ rig, holder: () => 0, respawn }, new Random(7));

  async function respawn(slot: number): Promise<void> {
    probes[slot] = await Probe.start(rig, slot);
  }

  const slowly = { timeoutMs: guardMs };

  async function expectAllRespond(slot: number): Promise<void> {
    const responses = await Promise.all([0, 1, 2].map((each) => probes[slot]!.request(each, slowly)));
    expect(responses).toEqual(['responded', 'responded', 'responded']);
  }

  it('cuts one client off from all members without affecting another client', async () => {
    const undo = await inject('the holder cut off from all members');
    expect(await probes[0]!.requestAll()).toEqual(['silence', 'silence', 'silence']);
    await expectAllRespond(1);
    await undo();
    await expectAllRespond(0);
  });

  it('drops only the responses to a client, or only its requests', async () => {
    const written = (): Promise<string> => rig.cluster.etcdctl('get', '--prefix', '--keys-only', 'deaf/');
    const restoreResponses = await rig.links.cut(from([member(0)], [client(0)]));
    expect(await probes[0]!.request(0, { put: 'deaf/1' })).toBe('silence');
    expect(await probes[0]!.request(1, slowly)).toBe('responded');
    await expect.poll(async () => (await written()).trim()).toBe('deaf/1');
    await restoreResponses();
    const restoreRequests = await rig.links.cut(from([client(0)], [member(0)]));
    expect(await probes[0]!.request(0, { put: 'deaf/2' })).toBe('silence');
    expect((await written()).trim()).toBe('deaf/1');
    await restoreRequests();
    await expectAllRespond(0);
  });

  it('resets a connection after dropping its responses', async () => {
    const undo = await rig.links.loseResponses(from([member(0)], [client(0)]), 50);
    expect(await probes[0]!.request(0, { ...slowly, put: 'lost' })).toBe('cut');
    expect(await rig.cluster.etcdctl('get', 'lost', '--keys-only')).toBe('lost\n\n');
    await undo();
    await expectAllRespond(0);
  });

  it('rejects a cut between members, and keeps working afterward', async () => {
    await expect(rig.links.cut(between([member(0)], [member(1)]))).rejects.toThrow(/netns/);
    const undo = await rig.links.cut(between([member(0)], [client(1)]));
    await expect.poll(() => probes[1]!.requestAll()).toEqual(['silence', 'responded', 'responded']);
    await undo();
    await expectAllRespond(1);
  });

  it.each(['the leader killed', 'the leader stopped', 'the leader frozen'])(
    'elects a new leader, and the old one rejoins afterward: %s',
    async (name) => {
      skipWithout(name.endsWith('frozen') ? 'freezer' : undefined);
      const first = await until('there is a leader', () => rig.leader());
      const undo = await inject(name);
      await vi.waitFor(async () => {
        const second = await rig.leader();
        expect(second).toBeDefined();
        expect(second).not.toBe(first);
      }, pollOptions);
      expect(await probes[0]!.request(first)).not.toBe('responded');
      await undo();
      await undo();
      await rig.cluster.healthy();
      await expectAllRespond(0);
    },
  );

  it('keeps its data when all members are killed', async () => {
    await rig.cluster.etcdctl('put', 'kept', 'value');
    const undo = await inject('all members killed');
    expect(await probes[0]!.requestAll()).not.toContain('responded');
    await undo();
    expect(await rig.cluster.etcdctl('get', 'kept', '--print-value-only')).toBe('value\n');
  });

  it.each(['the holder stopped', 'the holder frozen'])('pauses and resumes a client: %s', async (name) => {
    skipWithout(name.endsWith('frozen') ? 'freezer' : undefined);
    const undo = await inject(name);
    expect(await probes[0]!.isBeating()).toBe(false);
    await expect.poll(() => probes[1]!.isBeating()).toBe(true);
    await undo();
    await vi.waitFor(async () => expect(await probes[0]!.isBeating()).toBe(true), pollOptions);
  });

  it('completes the kill of a frozen client once the client is thawed', async () => {
    skipWithout('freezer');
    const undo = await rig.freezeClient(0);
    const killed = rig.client(0)!.kill();
    await undo();
    await killed;
    await respawn(0);
    await expectAllRespond(0);
  });

  it('replaces a killed client', async () => {
    const { pid } = rig.client(0)!;
    const undo = await inject('the holder killed');
    expect(rig.client(0)).toBeUndefined();
    await undo();
    expect(rig.client(0)?.pid).not.toBe(pid);
    await expectAllRespond(0);
  });

  it('compacts the history once or continuously', async () => {
    const isForgotten = async (revision: number): Promise<void> => {
      const request = callGateway(rig.endpoints[0]!, 'kv/range', { key: 'AA==', revision });
      await expect(request).rejects.toThrow('compacted');
    };
    const before = await revisionByGateway(rig.endpoints[0]!);
    await rig.cluster.etcdctl('put', 'k', '1');
    await (
      await inject('history compacted')
    )();
    await isForgotten(before);
    const storm = await inject('history compacted all the time');
    const between = await revisionByGateway(rig.endpoints[0]!);
    await rig.cluster.etcdctl('put', 'k', '2');
    await vi.waitFor(() => isForgotten(between), pollOptions);
    await storm();
    const after = await revisionByGateway(rig.endpoints[0]!);
    await rig.cluster.etcdctl('put', 'k', '3');
    await callGateway(rig.endpoints[0]!, 'kv/range', { key: 'AA==', revision: after });
  });

  it('defragments a member', async () => {
    await (
      await inject('a member defragmented')
    )();
    await expectAllRespond(0);
  });

  it('rejects puts while over quota, and accepts them again afterward', async () => {
    const put = (): Promise<string> => rig.cluster.etcdctl('put', 'k', 'v');
    const undo = await inject('out of space');
    await expect(put()).rejects.toThrow('database space exceeded');
    expect(await rig.cluster.etcdctl('del', 'k')).toMatch(/^[01]\n$/);
    await undo();
    expect(await put()).toBe('OK\n');
  });

  it('slows down writes when the leader is starved of CPU', async () => {
    skipWithout('cpu quota');
    const undo = await inject('the leader starved of CPU');
    const times: number[] = [];
    for (let i = 0; i < 10; i++) {
      const start = performance.now();
      // The others may replace the starved leader, which fails a put in flight.
      await putByGateway(rig.endpoints[0]!, 'slow', 'v', 20_000).catch(() => {});
      times.push(Math.round(performance.now() - start));
    }
    figure('puts with a leader at 1 % of a core', `${times.join(', ')} ms`);
    expect(Math.max(...times)).toBeGreaterThan(80);
    await undo();
    await rig.cluster.healthy();
  });

  let skip: (reason: string) => void;
  beforeEach((context) => {
    skip = (reason) => context.skip(reason);
  });
  function skipWithout(tool: Tool | undefined): void {
    const reason = tool && lacks(tool);
    if (reason !== undefined) skip(reason);
  }
});
