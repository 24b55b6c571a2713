import { beforeEach, describe, expect, it, vi } from 'vitest';

import { connect, type Conclave, isConclaveError } from '../../../src/index.js';
import { Cluster } from '../../support/rig/cluster.js';
import { type EtcdVersion, nameOf, selectVersions, skipWithout } from '../../support/rig/etcd-version.js';
import { figure } from '../../support/rig/figure.js';
import { Reader, Writers } from './long-history.js';

const revisions = 24_000;
const stages = 8;
const guardMs = 400_000;
const pollOptions = { timeout: 60_000, interval: 20 };

/**
 * A three-member cluster with writers, two continuous readers and one reader that pauses, plus methods that
 * inject faults.
 */
class LongRun implements AsyncDisposable {
  readonly #cluster: Cluster;
  readonly #admin: Conclave;
  readonly #writers: Writers;
  readonly #readers: readonly [Reader, Reader];
  readonly #sleeper: Reader;
  readonly #first: bigint;
  #compacted = 0n;
  readonly #faults = { kills: 0, stops: 0, compactions: 0 };

  private constructor(cluster: Cluster, admin: Conclave, writers: Writers, readers: Reader[], first: bigint) {
    this.#cluster = cluster;
    this.#admin = admin;
    this.#writers = writers;
    this.#readers = [readers[0]!, readers[1]!];
    this.#sleeper = readers[2]!;
    this.#first = first;
  }

  static async start(version: EtcdVersion): Promise<LongRun> {
    const cluster = await Cluster.start({ version, members: 3 });
    const { endpoints } = cluster;
    const admin = await connect({ endpoints, dialTimeoutMs: 20_000 });
    const first = (await admin.store.get('nothing')).header.revision + 1n;
    const readers = [1, 2, 3].map(() => Reader.start(endpoints, first));
    return new LongRun(
      cluster,
      admin,
      await Writers.connect(endpoints, 5),
      await Promise.all(readers),
      first,
    );
  }

  get readers(): readonly Reader[] {
    return [...this.#readers, this.#sleeper];
  }

  /**
   * Writes one stage's share of the revisions, and keeps writing until all the given faults have finished.
   */
  async stage(...injectors: readonly (() => Promise<void>)[]): Promise<void> {
    const faults = Promise.allSettled(injectors.map((each) => each()));
    await this.#writers.write(revisions / stages, faults);
    for (const each of await faults) if (each.status === 'rejected') throw each.reason;
  }

  /**
   * Sends SIGKILL to the member that the given reader watches, and restarts it once the other members are
   * healthy.
   */
  async kill(reader: number): Promise<void> {
    const member = this.#memberOf(reader);
    await this.#cluster.kill(member);
    await this.#cluster.healthy([0, 1, 2].filter((each) => each !== member));
    await this.#cluster.restart(member);
    this.#faults.kills += 1;
  }

  /**
   * Sends SIGSTOP to the member that the given reader watches, then SIGCONT once the reader has made progress
   * on another member.
   */
  async stop(reader: number): Promise<void> {
    const member = this.#memberOf(reader);
    this.#cluster.stop(member);
    await this.#cluster.healthy([0, 1, 2].filter((each) => each !== member));
    const { next } = this.#readers[reader]!;
    await vi.waitFor(() => expect(this.#readers[reader]!.next).toBeGreaterThan(next + 1_000n), pollOptions);
    this.#cluster.cont(member);
    await this.#cluster.healthy();
    this.#faults.stops += 1;
  }

  /** Compacts exactly the revisions that all the given readers have seen. */
  async compact(below: readonly Reader[] = this.readers): Promise<void> {
    const revision = below.reduce((least, { next }) => (next < least ? next : least), this.#readers[0].next);
    await vi.waitFor(() => this.#compactAt(revision), pollOptions);
    this.#compacted = revision;
    this.#faults.compactions += 1;
  }

  sleep(): void {
    this.#sleeper.fallAsleep();
  }

  /** Compacts revisions that every reader except the sleeper has seen. */
  async compactPastSleeper(): Promise<void> {
    const asleep = this.#sleeper.next;
    const beyond = asleep + 5_000n; // far beyond what the sleeper has already received
    await vi.waitFor(() => {
      for (const { next } of this.#readers) expect(next).toBeGreaterThan(beyond);
    }, pollOptions);
    await this.compact(this.#readers);
  }

  async wake(): Promise<void> {
    this.#sleeper.wakeUp();
    await vi.waitFor(() => expect(this.#sleeper.skips).toHaveLength(1), pollOptions);
  }

  /** Waits for all readers to catch up, and checks their events against the acknowledged writes. */
  async verify(): Promise<void> {
    const { header } = await this.#admin.store.get('nothing');
    await this.#untilAt(this.readers, header.revision);
    const last = header.revision;
    const [one, other] = this.#readers;
    const { acknowledged, uncertain } = this.#writers;
    expect(this.readers.flatMap(({ anomalies }) => anomalies)).toEqual([]);

    expect([one.skips, other.skips]).toEqual([[], []]);
    expect(one.seen.size).toBe(Number(last - this.#first) + 1);
    expect(differences(other.seen, one.seen)).toEqual([]);
    expect(differences(acknowledged, one.seen)).toEqual([]);
    const unacknowledged = [...one.seen].filter(([revision]) => !acknowledged.has(revision));
    expect(unacknowledged.filter(([, pair]) => !uncertain.has(pair))).toEqual([]);
    expect(new Set(one.seen.values()).size).toBe(one.seen.size); // no put was applied twice

    const [skip] = this.#sleeper.skips;
    expect(this.#sleeper.skips).toHaveLength(1);
    expect(skip!.from).toBeLessThan(skip!.to); // otherwise the compaction hid nothing from the sleeper
    expect(skip!.state).toEqual(stateAt(one.seen, skip!.to));
    expect(differences(this.#sleeper.seen, one.seen)).toEqual([]);
    expect(this.#sleeper.seen.size).toBe(one.seen.size - Number(skip!.to - skip!.from + 1n));

    await this.#replay(one.seen, last);
    figure('revisions', `${one.seen.size}, ${unacknowledged.length} of them not acknowledged`);
    figure('faults', JSON.stringify(this.#faults));
    figure('compacted away from under the sleeper', `${skip!.to - skip!.from} revisions`);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.readers, this.#writers].map((each) => each[Symbol.asyncDispose]()));
    await this.#admin.close();
    await this.#cluster.dispose();
  }

  /** Checks that a new reader sees all the history that etcd still has. */
  async #replay(seen: ReadonlyMap<bigint, string>, last: bigint): Promise<void> {
    await using late = await Reader.start(this.#cluster.endpoints, this.#compacted);
    await this.#untilAt([late], last);
    expect([late.anomalies, late.skips]).toEqual([[], []]);
    expect(differences(late.seen, seen)).toEqual([]);
    expect(late.seen.size).toBe(Number(last - this.#compacted) + 1);
  }

  async #untilAt(readers: readonly Reader[], revision: bigint): Promise<void> {
    const waiting = vi.waitFor(() => {
      for (const { next } of readers) expect(next).toBeGreaterThan(revision);
    }, pollOptions);
    await Promise.race([waiting, ...readers.map(({ ended }) => ended)]);
  }

  /** Ignores COMPACTED, because an earlier attempt that got no response may have been applied. */
  async #compactAt(revision: bigint): Promise<void> {
    await this.#admin.store.compact(revision).catch((error: unknown) => {
      if (!isConclaveError(error, 'COMPACTED')) throw error;
    });
  }

  #memberOf(reader: number): number {
    return this.#cluster.endpoints.indexOf(this.#readers[reader]!.endpoint);
  }
}

/** Lists the entries of `some` that are missing or different in `all`. */
function differences(some: ReadonlyMap<bigint, string>, all: ReadonlyMap<bigint, string>): string[] {
  return [...some].flatMap(([revision, pair]) =>
    all.get(revision) === pair ? [] : [`${revision}: ${pair}, not ${String(all.get(revision))}`],
  );
}

/** Computes the state at revision `last`. Each put replaces the previous value of its key. */
function stateAt(seen: ReadonlyMap<bigint, string>, last: bigint): Map<string, string> {
  const pairs = [...seen].filter(([revision]) => revision <= last).map(([, pair]) => pair.split('='));
  return new Map(pairs.map(([key = '', value = '']) => [key, value]));
}

/**
 * An old etcd may lose events if a member is killed during a compaction, so those faults run sequentially on
 * it.
 */
const scenarios = { installed: separately, '3.6': together } satisfies Partial<Record<EtcdVersion, unknown>>;

describe.each(selectVersions(['installed', '3.6']))(
  'a watch over a long history',
  (version) => {
    beforeEach(skipWithout(version));

    it(`delivers each revision once and in order, or reports a compaction, on ${nameOf(version)}`, async () => {
      const started = performance.now();
      await using run = await LongRun.start(version);
      await scenarios[version](run);
      await run.verify();
      figure(`a watch over a long history on ${nameOf(version)}`, performance.now() - started);
    });
  },
  guardMs,
);

/** Runs the kills and stops first, then the compactions. */
async function separately(run: LongRun): Promise<void> {
  for (const reader of [0, 1]) {
    await run.stage(() => run.kill(reader));
    await run.stage(() => run.stop(reader));
  }
  await run.stage(() => run.compact());
  run.sleep();
  await run.stage(() => run.compactPastSleeper());
  await run.stage(() => run.wake());
  await run.stage(() => run.compact());
}

async function together(run: LongRun): Promise<void> {
  for (const reader of [0, 1]) {
    await run.stage(
      () => run.kill(reader),
      () => run.compact(),
    );
    await run.stage(
      () => run.stop(reader),
      () => run.compact(),
    );
  }
  run.sleep();
  await run.stage(
    () => run.kill(0),
    () => run.compactPastSleeper(),
  );
  await run.stage(
    () => run.stop(1),
    () => run.wake(),
  );
  await run.stage(
    () => run.kill(1),
    () => run.compact(),
  );
  await run.stage(
    () => run.stop(0),
    () => run.compact(),
  );
}
