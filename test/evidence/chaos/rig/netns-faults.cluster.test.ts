import { setTimeout as delay } from 'node:timers/promises';

import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';

import { Random } from '../../../../src/testing/random.js';
import { figure } from '../../../support/rig/figure.js';
import { guardMs, pollOptions } from '../../../support/rig/timeouts.js';
import { nemesisNamed, possibleNemeses } from '../nemesis/nemeses.js';
import { until } from '../scenarios/until.js';
import type { Undo } from './links.js';
import { between, client, from, member } from './node.js';
import { Probe } from './probe.js';
import { Rig } from './rig.js';
import { skipIf } from './skip.js';

const skipReason = Rig.lacks('netns');

describe('a cluster and clients in network namespaces', () => {
  let rig: Rig;
  let probes: Probe[];
  beforeAll(async () => {
    if (skipReason !== undefined) return;
    const start = performance.now();
    rig = await Rig.start({ tier: 'netns', fsync: true });
    figure('a rig with three members and three client slots', performance.now() - start);
    probes = await Promise.all([0, 1, 2].map((slot) => Probe.start(rig, slot)));
  });
  beforeEach(skipIf(skipReason));
  afterAll(async () => {
    if (skipReason === undefined) await rig[Symbol.asyncDispose]();
  });

  afterEach(async () => {
    if (skipReason === undefined) await rig.heal();
  });

  const inject = (name: string, holder = 0): Promise<Undo> =>
    nemesisNamed(name).inject({ rig, holder: () => holder }, new Random(1));

  /**
   * Sends packets between two clients, and returns their delays shortly after `awaited` packets have arrived.
   */
  async function arrivals(
    sender: number,
    receiver: number,
    count: number,
    awaited = count,
  ): Promise<number[]> {
    const arrived = await probes[sender]!.send(probes[receiver]!, count);
    await vi.waitFor(() => expect(arrived().length).toBeGreaterThanOrEqual(awaited), pollOptions);
    // Gives packets that should have been lost time to show up.
    await delay(200);
    return arrived();
  }

  it('drops packets in one direction only', async () => {
    const undo = await rig.links.cut(from([client(0)], [client(1)]));
    expect(await arrivals(0, 1, 50, 0)).toHaveLength(0);
    expect(await arrivals(1, 0, 50)).toHaveLength(50);
    expect(await arrivals(0, 2, 50)).toHaveLength(50);
    await undo();
    expect(await arrivals(0, 1, 50)).toHaveLength(50);
  });

  it('drops the configured fraction of packets', async () => {
    const undo = await rig.links.degrade(from([client(0)], [client(1)]), { loss: 0.5 });
    const { length } = await arrivals(0, 1, 400, 121);
    expect(length).toBeLessThan(280);
    await undo();
    expect(await arrivals(0, 1, 50)).toHaveLength(50);
  });

  it('delays, duplicates and drops packets in one direction of one link', async () => {
    const quality = { delayMs: 60, jitterMs: 20, loss: 0.2, duplicates: 0.4 };
    const undo = await rig.links.degrade(from([client(0)], [client(1)]), quality);
    const late = await probes[0]!.send(probes[1]!, 400);
    await expect.poll(() => late().length).toBeGreaterThan(350);
    expect(Math.min(...late())).toBeGreaterThanOrEqual(40);
    expect(await arrivals(1, 0, 50)).toHaveLength(50);
    await undo();
    const { forwarded, dropped, duplicated } = rig.links.counts!;
    figure(
      'packets late, lost and doubled',
      `${forwarded} forwarded, ${dropped} lost, ${duplicated} doubled`,
    );
    await expect.poll(() => late().length).toBe(forwarded);
    expect(dropped).toBeGreaterThan(40);
    expect(duplicated).toBeGreaterThan(80);
    expect(await arrivals(0, 1, 50)).toHaveLength(50);
  });

  it('combines impairments, and undoes each independently', async () => {
    const undoPart = await rig.links.cut(from([client(0)], [client(1)]));
    const undoAll = await rig.links.cut(between([client(0)], [client(1), client(2)]));
    await undoAll();
    await undoAll();
    expect(await arrivals(0, 1, 20, 0)).toHaveLength(0);
    expect(await arrivals(0, 2, 20)).toHaveLength(20);
    await undoPart();
    expect(await arrivals(0, 1, 20)).toHaveLength(20);
  });

  it('carries large requests over delayed links', async () => {
    const undo = await rig.links.degrade(between([member(0)], [member(1), member(2)]), {
      delayMs: 40,
      jitterMs: 10,
    });
    const value = 'x'.repeat(100_000);
    const start = performance.now();
    await rig.cluster.etcdctl('put', 'large', value, `--endpoints=${rig.endpoints[0]!}`);
    figure('a put of 100 kB over late links', performance.now() - start);
    await undo();
    expect(rig.links.counts?.dropped).toBe(0);
    expect(await rig.cluster.etcdctl('get', 'large', '--print-value-only')).toBe(`${value}\n`);
  });

  it('elects a new leader while the leader is cut off from its peers', async () => {
    const first = await until('there is a leader', () => rig.leader());
    const undo = await inject('the leader cut off from its peers');
    const second = await vi.waitFor(async () => {
      const leader = await rig.leader();
      expect([undefined, first]).not.toContain(leader);
      return leader!;
    }, pollOptions);
    expect(await probes[0]!.request(first, { timeoutMs: guardMs })).toBe('responded');
    expect(await probes[0]!.request(first, { put: 'k' })).toBe('silence');
    expect(await probes[0]!.request(second, { put: 'k', timeoutMs: guardMs })).toBe('responded');
    await undo();
    await rig.cluster.healthy();
  });

  it('makes an unplugged member unreachable until it is plugged in again', async () => {
    const undo = await inject('the leader unplugged');
    const silent = async (): Promise<number> =>
      (await probes[0]!.requestAll()).filter((each) => each === 'silence').length;
    await expect.poll(silent).toBe(1);
    await undo();
    await rig.cluster.healthy();
    await vi.waitFor(async () => expect(await silent()).toBe(0), pollOptions);
  });

  it('puts one client on the minority side of a partition, and the others on the majority side', async () => {
    const undo = await inject('a member alone with the holder', 1);
    await vi.waitFor(async () => {
      const results = await Promise.all(probes.map((probe) => probe.requestAll()));
      const alone = results[1]!.indexOf('responded');
      expect(alone).not.toBe(-1);
      for (const [slot, responses] of results.entries()) {
        const expected = responses.map((_, each) =>
          (each === alone) === (slot === 1) ? 'responded' : 'silence',
        );
        expect(responses).toEqual(expected);
      }
    }, pollOptions);
    await undo();
    await vi.waitFor(async () => expect(await probes[1]!.requestAll()).not.toContain('silence'), pollOptions);
    await rig.cluster.healthy();
  });

  it('recovers from every fault once it is undone', { timeout: 5 * guardMs }, async () => {
    const respawn = async (slot: number): Promise<void> => {
      probes[slot] = await Probe.start(rig, slot);
    };
    // The disk stall takes 12 s and has its own test.
    const quick = possibleNemeses(rig).filter(({ name }) => name !== 'the disk of the leader stalled');
    expect(quick.length).toBeGreaterThan(30);
    for (const [seed, nemesis] of quick.entries()) {
      const undo = await nemesis.inject({ rig, holder: () => 0, respawn }, new Random(seed));
      await undo();
      await rig.cluster.healthy();
      await vi.waitFor(async () => {
        const results = await Promise.all(probes.map((probe) => probe.requestAll()));
        expect(results.flat(), nemesis.name).toEqual(Array.from({ length: 9 }, () => 'responded'));
      }, pollOptions);
    }
  });
});
