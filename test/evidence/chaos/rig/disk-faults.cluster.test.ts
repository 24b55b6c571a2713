import { setTimeout as delay } from 'node:timers/promises';

import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';

import { Random } from '../../../../src/testing/random.js';
import { figure } from '../../../support/rig/figure.js';
import { guardMs } from '../../../support/rig/timeouts.js';
import { nemesisNamed } from '../nemesis/nemeses.js';
import { until } from '../scenarios/until.js';
import { callGateway, putByGateway } from './gateway.js';
import type { Undo } from './links.js';
import { Rig } from './rig.js';
import { skipIf } from './skip.js';
import { lacks } from './tools.js';

const skipReason = lacks('strace');
/** Shorter than the stall of 12 s, so the stalled leader considers the lease expired. */
const ttlSeconds = 8;

describe('a cluster with fsync enabled', () => {
  let rig: Rig;
  beforeAll(async () => {
    if (skipReason !== undefined) return;
    // Only an old etcd revokes renewed leases after a stall.
    rig = await Rig.start({ tier: 'loopback', clients: 0, fsync: true, version: 'installed' });
  });
  beforeEach(skipIf(skipReason));
  afterAll(async () => {
    if (skipReason === undefined) await rig[Symbol.asyncDispose]();
  });

  const inject = (name: string): Promise<Undo> => nemesisNamed(name).inject({ rig }, new Random(1));

  async function putMs(): Promise<number> {
    const start = performance.now();
    await putByGateway(rig.endpoints[0]!, 'k', 'v', 20_000);
    return performance.now() - start;
  }

  it("serves writes slowly while the leader's disk is slow, and keeps its leader", async () => {
    const leader = await until('there is a leader', () => rig.leader());
    const before = await putMs();
    const undo = await inject('the disk of the leader slow');
    const slow = [await putMs(), await putMs(), await putMs()];
    expect(await rig.leader()).toBe(leader);
    await undo();
    const after = await Promise.all([putMs(), putMs(), putMs()]);
    const round = (times: number[]): string => times.map((each) => Math.round(each)).join(', ');
    figure('puts before, on and after a slow disk', `${round([before])}; ${round(slow)}; ${round(after)} ms`);
    expect(Math.min(...slow)).toBeGreaterThanOrEqual(200);
  });

  it("revokes a continuously renewed lease after the leader's disk has stalled", async () => {
    const stalled = await until('there is a leader', () => rig.leader());
    const others = rig.endpoints.filter((_, member) => member !== stalled);
    const lease = await callGateway(others[0]!, 'lease/grant', { TTL: ttlSeconds });
    const grantedAt = performance.now();
    const ID = lease['ID'] as string;
    await callGateway(others[0]!, 'kv/put', { key: 'bGVhc2Vk', value: '', lease: ID });

    const undo = await inject('the disk of the leader stalled');
    const startedAt = performance.now();
    const undone = undo().then(() => performance.now());
    let renewedAt = performance.now();
    let longestGapMs = 0;
    let isAlive = true;
    while (isAlive && performance.now() - startedAt < guardMs) {
      const requestedAt = performance.now();
      const ttl = await firstOf(others, (endpoint) => renew(endpoint, ID));
      isAlive = ttl !== 0;
      if (ttl !== undefined && ttl > 0) {
        longestGapMs = Math.max(longestGapMs, requestedAt - renewedAt);
        renewedAt = requestedAt;
      }
      await delay(200);
    }
    const lostAfterMs = performance.now() - renewedAt;
    const left = await callGateway(others[0]!, 'kv/range', { key: 'bGVhc2Vk' });
    figure(
      `a lease of ${ttlSeconds} s, renewed through followers while the disk of the leader stalls`,
      `longest gap ${Math.round(longestGapMs)} ms; gone ${Math.round(lostAfterMs)} ms after it had been renewed, ` +
        `${Math.round(performance.now() - (await undone))} ms after the disk resumed`,
    );
    expect(await rig.leader()).not.toBe(stalled);
    // The lease outlived its first TTL, so the renewals took effect.
    expect(renewedAt - grantedAt).toBeGreaterThan(ttlSeconds * 1_000);
    expect(isAlive).toBe(false);
    expect(left['kvs']).toBeUndefined();
    await rig.cluster.healthy();
    await putMs();
  });
});

/**
 * Renews a lease. Returns its new TTL, 0 if the lease does not exist, or undefined if etcd returned an error.
 */
async function renew(endpoint: string, ID: string): Promise<number | undefined> {
  const { result, error } = (await callGateway(endpoint, 'lease/keepalive', { ID }, 1_000)) as {
    result?: { TTL?: string };
    error?: unknown;
  };
  if (error !== undefined || result === undefined) return undefined;
  return Number(result.TTL ?? 0);
}

async function firstOf<T>(
  endpoints: readonly string[],
  request: (endpoint: string) => Promise<T>,
): Promise<T | undefined> {
  const responses = await Promise.all(endpoints.map((each) => request(each).catch(() => undefined)));
  return responses.find((each) => each !== undefined);
}
