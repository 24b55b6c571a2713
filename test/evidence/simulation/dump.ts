import type { World } from '../../../src/testing/index.js';
import { prefix } from '../../../src/index.js';
import { type Change, changeOf } from '../history/record.js';

/**
 * Receives each change, together with the changes that arrived with it. These always form whole transactions.
 */
export type OnChange = (change: Change, transaction: readonly Change[]) => void;

/** Records every change in a World's etcd as it happens, through a watch that faults do not affect. */
export class Dump {
  readonly changes: Change[] = [];
  readonly #now: () => number;
  readonly #onChange: OnChange;

  /** @param now returns the time, never the same value twice */
  constructor(world: World, now: () => number, onChange: OnChange) {
    this.#now = now;
    this.#onChange = onChange;
    this.#watch(world, 1n);
  }

  /** Forgets the changes after a revision, which a restore has erased, and continues on the restored etcd. */
  rewind(world: World, revision: bigint): void {
    this.changes.length = this.changes.findLastIndex((change) => change.revision <= revision) + 1;
    this.#watch(world, world.revision + 1n);
  }

  #watch(world: World, startRevision: bigint): void {
    const stream = world.engine.watchStream({
      message: ({ events, header }) => {
        const term = Number(header.raftTerm);
        this.#add(events.map((event) => ({ ...changeOf(event, this.#now()), term })));
      },
      ended: () => {},
    });
    const range = prefix('');
    stream.send({ kind: 'create', watchId: 1n, range, startRevision, prevKv: false, exclude: [] });
  }

  #add(changes: readonly Change[]): void {
    const reported = changes.filter(({ key }) => !key.startsWith('\0')); // skips the key that the compaction fault writes
    this.changes.push(...reported);
    for (const change of reported) this.#onChange(change, reported);
  }
}
