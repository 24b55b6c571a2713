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
    const stream = world.engine.watchStream({
      message: ({ events, header }) => {
        const term = Number(header.raftTerm);
        this.#add(events.map((event) => ({ ...changeOf(event, this.#now()), term })));
      },
      ended: () => {},
    });
    const range = prefix('');
    stream.send({ kind: 'create', watchId: 1n, range, startRevision: 1n, prevKv: false, exclude: [] });
  }

  #add(changes: readonly Change[]): void {
    const reported = changes.filter(({ key }) => !key.startsWith('\0')); // skips the key that the compaction fault writes
    this.changes.push(...reported);
    for (const change of reported) this.#onChange(change, reported);
  }
}
