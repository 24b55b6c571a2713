import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';

import type { Conclave } from '../../src/client/conclave.js';
import { connect } from '../../src/client/connect.js';
import type { Gate } from '../../src/barrier/gate.js';
import { Cluster } from '../support/rig/cluster.js';
import { GoBuild, type GoProgram } from '../support/rig/go-program.js';
import { guardMs } from '../support/rig/timeouts.js';

const wait = { timeout: guardMs, interval: 25 };
/** The Conclave session watches its own key. */
const sessionStreams = 1;
let go: GoBuild;
let cluster: Cluster;
let conclave: Conclave;
let path: string;
let gate: Gate;

beforeAll(async () => {
  go = await GoBuild.make();
  cluster = await Cluster.start();
  conclave = await connect({ endpoints: cluster.endpoints, sessionTtlMs: 60_000 });
  await conclave.gate('starts the session').close();
}, 5 * guardMs);

afterAll(async () => {
  await conclave.close();
  await cluster.dispose();
  await go[Symbol.asyncDispose]();
});

beforeEach((context) => {
  if (go.lacks !== undefined) context.skip(go.lacks);
  path = `barrier/${randomUUID()}`;
  gate = conclave.gate({ path });
});

/** Starts a Go program and waits until it accepts commands. */
async function program(): Promise<GoProgram> {
  const theirs = go.start(cluster.endpoints, 60, 'recipes', path);
  await theirs.lines(1);
  return theirs;
}

/**
 * Returns the number of clients that watch, each of which has one stream. A count of watches would include the
 * probe that Conclave creates when etcd responds slowly.
 */
async function watchers(): Promise<number> {
  const metrics = await (await fetch(`${cluster.endpoints[0]!}/metrics`)).text();
  return Number(/^etcd_debugging_mvcc_watch_stream_total (\d+)/m.exec(metrics)?.[1]);
}

/** Clients cancel a watch after they have passed, so a count taken before then would be too high. */
async function allWatchesCancelled(): Promise<void> {
  await vi.waitFor(async () => expect(await watchers()).toBe(sessionStreams), wait);
}

/**
 * Makes the Go program wait at the barrier, and resolves once it watches. `passed` is its final output.
 */
async function waiting(theirs: GoProgram): Promise<{ passed: Promise<string> }> {
  const before = await watchers();
  const passed = theirs.request('wait');
  passed.catch(() => {}); // the program is killed first if the test fails
  await vi.waitFor(async () => expect(await watchers()).toBe(before + 1), wait);
  return { passed };
}

/** Writes other keys, so that closing the gate is not the latest revision in etcd. */
async function writeUnrelatedKey(): Promise<void> {
  for (let i = 0; i < 3; i++) await conclave.store.put('something/else', String(i));
}

describe('a gate shared with a Go barrier', { timeout: 3 * guardMs }, () => {
  it('is closed by the first client that tries', async () => {
    await using theirs = await program();
    await gate.close();
    expect(await theirs.request('hold')).toBe('held already');
    await gate.open();
    expect(await theirs.request('hold')).toBe('held');
    await expect(gate.close()).rejects.toMatchObject({ code: 'ALREADY_EXISTS' });
    await theirs.request('release');
    await gate.close();
    await gate.open();
  });

  it('lets Conclave waiters pass when Go opens it, regardless of which side closed it', async () => {
    await using theirs = await program();
    await using waiter = await connect({ endpoints: cluster.endpoints });
    for (const close of [() => theirs.request('hold'), () => gate.close()]) {
      await close();
      await expect(gate.wait({ timeoutMs: 0 })).rejects.toMatchObject({ code: 'WAIT_TIMEOUT' });
      await allWatchesCancelled();
      const ours = waiter.gate({ path }).wait();
      await vi.waitFor(async () => expect(await watchers()).toBe(sessionStreams + 1), wait);
      expect(await theirs.request('release')).toBe('released');
      await ours;
    }
  });

  // guarantees.md: gate-open
  it('lets Go waiters pass when Conclave opens it, including late ones, regardless of which side closed it', async () => {
    await using theirs = await program();
    await using others = await program();
    for (const close of [() => gate.close(), () => theirs.request('hold')]) {
      await close();
      await writeUnrelatedKey();
      await allWatchesCancelled();
      const all = [await waiting(theirs), await waiting(others)];
      await writeUnrelatedKey();
      await gate.open();
      expect(await Promise.all(all.map(({ passed }) => passed))).toEqual(['passed', 'passed']);
    }
    expect(await theirs.request('wait')).toBe('passed');
  });

  it('releases a Go waiter that missed an earlier release by Go when Conclave opens it', async () => {
    await using theirs = await program();
    await using sleeper = await program();
    await theirs.request('hold');
    await writeUnrelatedKey();
    await allWatchesCancelled();
    const { passed } = await waiting(sleeper);
    // A limitation of Go clients before 3.6: they also wait for a put.
    await theirs.request('release');
    expect(await theirs.request('wait')).toBe('passed');
    expect(sleeper.output).toEqual(['ready']);
    await gate.close();
    await gate.open();
    expect(await passed).toBe('passed');
  });
});
