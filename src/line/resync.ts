import { isConclaveError } from '../base/errors.js';
import { type Link, LinkedList } from '../base/linked-list.js';
import type { Runtime, Timer } from '../base/runtime.js';
import type { GetOp } from '../store/model/operations.js';
import { readTogether } from '../store/read/read-together.js';
import type { GetResult } from '../store/model/results.js';
import type { Store } from '../store/store.js';

/** How often to look although no event came: some etcd versions lose events (3.4.23 around compactions). */
const lookMs = 15_000;
/** The server takes 128 operations in a transaction. And an answer with thousands of keys would keep the process from other work. */
const keysPerLook = 120;

/** What somebody who watches wants to see as well. */
export interface Look {
  readonly reads: readonly GetOp[];
  /** How many keys they will find, about. */
  readonly keys: number;
  readonly seen: (revision: bigint, results: readonly GetResult[]) => void;
}

export interface Watcher {
  look(): Look;
}

export interface SlowLookOptions {
  /** How long to pause between two reads, so that any number of watchers costs the same. They are shown less then. @default 0 */
  readonly restMs?: number;
}

/** Now and then shows all who watch on a connection what stands in the store. */
export class SlowLook {
  readonly #store: Store;
  readonly #runtime: Runtime;
  readonly #restMs: number;
  readonly #watchers = new LinkedList<Watcher>();
  /** Those whose turn comes yet in this round, the next one last. */
  #due: Link<Watcher>[] = [];
  #timer: Timer | undefined;
  #isLooking = false;

  constructor(store: Store, runtime: Runtime, { restMs = 0 }: SlowLookOptions = {}) {
    this.#store = store;
    this.#runtime = runtime;
    this.#restMs = restMs;
  }

  /** @returns for `remove` */
  add(watcher: Watcher): Link<Watcher> {
    if (this.#watchers.isEmpty && !this.#isLooking) this.#lookLater();
    return this.#watchers.add(watcher);
  }

  /** Idempotent. */
  remove(watcher: Link<Watcher>): void {
    this.#watchers.remove(watcher);
    if (this.#watchers.isEmpty) this.#timer?.cancel();
  }

  #lookLater(): void {
    const pauseMs = this.#due.length > 0 ? this.#restMs : lookMs;
    this.#timer = this.#runtime.setTimer(pauseMs, () => void this.#look(), { background: true });
  }

  /** One read after the other: thousands are no burst. Never rejects. */
  async #look(): Promise<void> {
    this.#isLooking = true;
    if (this.#due.length === 0) this.#due = [...this.#watchers.links()].reverse();
    do await this.#read(this.#nextLooks());
    while (this.#due.length > 0 && this.#restMs === 0);
    this.#isLooking = false;
    if (!this.#watchers.isEmpty) this.#lookLater();
  }

  /** As much as one read shows. */
  #nextLooks(): readonly Look[] {
    const looks: Look[] = [];
    let count = 0;
    for (let link = this.#due.at(-1); link; link = this.#due.at(-1)) {
      const look = link.isIn ? link.value.look() : undefined;
      if (looks.length > 0 && look && count + look.keys > keysPerLook) break;
      this.#due.pop();
      if (look) looks.push(look);
      count += look?.keys ?? 0;
    }
    return looks;
  }

  async #read(looks: readonly Look[]): Promise<void> {
    if (looks.length === 0) return;
    try {
      const { revision, results } = await readTogether(
        this.#store,
        looks.flatMap(({ reads }) => reads),
      );
      let next = 0;
      for (const { reads, seen } of looks) seen(revision, results.slice(next, (next += reads.length)));
    } catch (error) {
      // One may have lost its permission. Whatever else it is, the next look will do.
      if (!isConclaveError(error, 'AUTH') || looks.length === 1) return;
      for (const look of looks) await this.#read([look]);
    }
  }
}
