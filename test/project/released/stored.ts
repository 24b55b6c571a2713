import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Conclave, put, txn } from '../../../src/index.js';
import { World } from '../../../src/testing/index.js';
import { root } from '../program.js';

export const fixtures: string = join(root, 'test/support/fixtures/released');

/** The releases whose stored data is a fixture, oldest first. The README of the fixtures explains how to add one. */
const recorded = ['493d73e', 'eed2243', '5411ad2', '26dedad', '6248ebd', '12a7474', '6043595'];

export interface RecordedRelease {
  readonly commit: string;
  /** Whether this is the given release or a later one. */
  isAtLeast(commit: string): boolean;
}

/** Rows for `it.each` and `describe.each`: the given release and all later ones. */
export function recordedSince(first: string = recorded[0]!): [commit: string, RecordedRelease][] {
  return recorded
    .slice(positionOf(first))
    .map((commit) => [commit, { commit, isAtLeast: (other) => positionOf(commit) >= positionOf(other) }]);
}

function positionOf(commit: string): number {
  if (!recorded.includes(commit)) throw new RangeError(`${commit} is not a release`);
  return recorded.indexOf(commit);
}

const leaseSeconds = 600;

interface StoredKey {
  readonly key: string;
  readonly value: string;
  readonly created: number;
  readonly modified: number;
  readonly lease?: string;
}

interface Stored {
  readonly revision: number;
  readonly keys: readonly StoredKey[];
}

const parsed = new Map<string, Stored>();

/** Returns everything that a release can store, as written by store.js in the fixtures. */
export function storedBy({ commit }: RecordedRelease): Stored {
  return parsed.getOrInsertComputed(
    commit,
    () => JSON.parse(readFileSync(join(fixtures, `store-${commit}.json`), 'utf8')) as Stored,
  );
}

function leasesOf(keys: readonly StoredKey[]): Set<bigint> {
  return new Set(keys.flatMap(({ lease }) => (lease === undefined ? [] : [BigInt(lease)])));
}

/**
 * A World loaded with the keys of a release, including their revisions and leases, and a client of the
 * current version.
 */
export class OldStore implements AsyncDisposable {
  readonly world: World;
  readonly client: Conclave;
  readonly #leases: ReadonlySet<bigint>;
  readonly #sessions: Set<bigint>;

  private constructor(world: World, client: Conclave, { keys }: Stored) {
    this.world = world;
    this.client = client;
    this.#leases = leasesOf(keys);
    // A maintenance ticket can be on a role lease, which ends with its process.
    this.#sessions = leasesOf(keys.filter(({ key }) => /^\w+\/session\/|\/keepers\//.test(key)));
  }

  static async open(release: RecordedRelease): Promise<OldStore> {
    const stored = storedBy(release);
    const world = await World.open({ seed: 2, trace: false }); // store.js uses seed 1, so session ids do not collide
    world.allowKeys('');
    // Every test loads hundreds of revisions, which is slower through `world.store`.
    const { engine } = world;
    for (const id of leasesOf(stored.keys)) engine.execute('leaseGrant', { ttlSeconds: leaseSeconds, id });
    for (let revision = 2; revision <= stored.revision; revision++) {
      const due = stored.keys.filter(
        ({ created, modified }) => created === revision || modified === revision,
      );
      const puts = due.map(({ key, value, lease = 0 }) => put(key, value, { lease: BigInt(lease) }));
      engine.execute('txn', txn({ then: puts.length > 0 ? puts : [put('nothing', '')] }));
    }
    return new OldStore(world, await world.client(), stored);
  }

  /**
   * Simulates the exit of the release's processes by revoking their leases, which deletes the attached keys.
   */
  async endOldProcesses(): Promise<void> {
    for (const id of this.#sessions) await this.world.store.lease.revoke(id);
    this.#sessions.clear();
  }

  /** Lets the loaded leases expire. */
  expireLeases(): Promise<void> {
    return this.world.advance(leaseSeconds * 1_000);
  }

  [Symbol.asyncDispose](): Promise<void> {
    // A lease that has lost its keys would count as a leak, because no client granted it.
    for (const id of this.#leases) this.world.engine.expireLease(id);
    return this.world[Symbol.asyncDispose]();
  }
}
