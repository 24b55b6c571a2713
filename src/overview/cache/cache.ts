import { ClosedError, isConclaveError } from '../../base/errors.js';
import { sessionKey } from '../../base/keys.js';
import { isoTime, type Runtime, sleep, type Timer } from '../../base/runtime.js';
import { raceSignal, settledWithin } from '../../base/wait.js';
import type { Store } from '../../store/store.js';
import { askMembers, unknownEtcd } from '../etcd-members.js';
import { Namespaces, type Scope } from './namespaces.js';
import { Orphans } from '../diagnosis/unowned-shards.js';
import { type Picture, pictureOf } from '../snapshot.js';

/** How often the store is asked for what no watch tells. */
const countEveryMs = 1_000;
const discoverEveryMs = 5_000;
const askMembersEveryMs = 10_000;
/** A slow store is asked less often: each kind of question keeps it busy for this part of the time at most. */
const greatestShare = 0.05;
const pulseEveryMs = 1_000;
const pulseTimeoutMs = 3_000;
/** So long readers wait for all of a store that answers. Then they get a part, and a problem that says so. */
const firstLookMs = 20_000;
/** There is another picture at most so often. */
const tellEveryMs = 250;

/** What stands in a store, kept up to date until `close`: one for all who look. */
export class Copy {
  readonly #store: Store;
  readonly #runtime: Runtime;
  readonly #over = new AbortController();
  readonly #namespaces: Namespaces;
  /** Never exists. */
  readonly #pulseKey: string;
  readonly #listeners = new Set<() => void>();
  readonly #orphans = new Orphans();
  #hasLooked = false;
  #etcd = unknownEtcd;
  #revision = 0n;
  #answeredAt: number;
  /** Why the last pulse had no answer. */
  #error: string | undefined;
  #picture: Picture | undefined;
  #toldAt = -Infinity;
  #telling: Timer | undefined;

  static open(store: Store, scope: Scope): Copy {
    const copy = new Copy(store, scope);
    void copy.#begin();
    return copy;
  }

  private constructor(store: Store, scope: Scope) {
    this.#store = store;
    this.#runtime = store.runtime;
    this.#namespaces = new Namespaces(store, scope, {
      onChange: () => this.#changed(),
      signal: this.#over.signal,
    });
    this.#pulseKey = sessionKey(scope.namespaces?.[0] ?? scope.own, 0n);
    this.#answeredAt = this.#runtime.wallNow();
  }

  /**
   * Waits until all was looked at once, unless the store is away: half a picture would look like locks that are free.
   *
   * @throws AuthError if this user may read none of it; ClosedError
   */
  async picture(): Promise<Picture> {
    const { signal } = this.#over;
    while (!this.#hasLooked && this.#error === undefined) await this.#nextChange(signal);
    signal.throwIfAborted();
    this.#namespaces.throwIfRefused();
    return (this.#picture ??= this.#paint());
  }

  /** Resolves when there is a newer one, or this is closed. @throws the signal's reason */
  async outdated(picture: Picture, signal: AbortSignal): Promise<void> {
    if (picture === this.#picture) await this.#nextChange(signal);
  }

  close(reason: Error = new ClosedError('the overview is closed')): void {
    this.#over.abort(reason);
    this.#tell();
  }

  /** Never rejects. */
  async #begin(): Promise<void> {
    const { signal } = this.#over;
    const members = this.#repeat(async () => {
      this.#etcd = await askMembers(this.#store, this.#etcd);
      return askMembersEveryMs;
    });
    await this.#repeat(() => this.#feelPulse().then(() => pulseEveryMs));
    while (this.#error !== undefined && !signal.aborted) await this.#nextChange(signal).catch(() => {});
    const all = Promise.all([members, this.#follow()]);
    await settledWithin(this.#runtime, raceSignal(all, signal), firstLookMs);
    this.#hasLooked = true;
    this.#tell();
  }

  /** @returns resolves when all was read once */
  async #follow(): Promise<void> {
    await this.#repeat(this.#paced(discoverEveryMs, () => this.#namespaces.discover()));
    await this.#repeat(this.#paced(countEveryMs, () => this.#namespaces.count()));
    await this.#namespaces.ready();
  }

  /** Again and again until the end. @param work never rejects; says how long to pause @returns resolves after the first time */
  #repeat(work: () => Promise<number>): Promise<void> {
    const { signal } = this.#over;
    return new Promise((resolve) => {
      const run = async (): Promise<void> => {
        while (!signal.aborted) {
          const pauseMs = await work();
          this.#changed();
          resolve();
          await sleep(this.#runtime, pauseMs, { background: true, signal }).catch(() => {});
        }
        resolve();
      };
      void run();
    });
  }

  /** Left out while the store is away. It is slow only if it was twice in a row: no long pause is to follow an outage. */
  #paced(everyMs: number, work: () => Promise<void>): () => Promise<number> {
    let tookMs = 0;
    return async () => {
      const [beforeMs, startedAt] = [tookMs, this.#runtime.now()];
      if (this.#error === undefined) await work();
      tookMs = this.#runtime.now() - startedAt;
      return Math.max(everyMs, Math.min(beforeMs, tookMs) / greatestShare);
    };
  }

  async #feelPulse(): Promise<void> {
    const options = { countOnly: true, timeoutMs: pulseTimeoutMs, signal: this.#over.signal };
    try {
      this.#revision = (await this.#store.get(this.#pulseKey, options)).header.revision;
    } catch (error) {
      if (isConclaveError(error, 'CLOSED')) {
        this.close(error);
        return;
      }
      // A refusal is an answer too.
      if (!isConclaveError(error, 'AUTH')) {
        this.#error = error instanceof Error ? error.message : String(error);
        return;
      }
    }
    this.#error = undefined;
    this.#answeredAt = this.#runtime.wallNow();
  }

  async #nextChange(signal: AbortSignal): Promise<void> {
    let listener = (): void => {};
    const change = new Promise<void>((resolve) => this.#listeners.add((listener = resolve)));
    await raceSignal(change, signal).finally(() => this.#listeners.delete(listener));
  }

  #changed(): void {
    if (this.#over.signal.aborted || this.#telling) return;
    const waitMs = this.#toldAt + tellEveryMs - this.#runtime.now();
    // Whoever waits for the first picture may have nothing else that keeps the process alive.
    const background = this.#hasLooked;
    if (waitMs <= 0) this.#tell();
    else this.#telling = this.#runtime.setTimer(waitMs, () => this.#tell(), { background });
  }

  #tell(): void {
    this.#telling?.cancel();
    this.#telling = undefined;
    this.#picture = undefined;
    this.#toldAt = this.#runtime.now();
    for (const listener of this.#listeners) listener();
  }

  #paint(): Picture {
    return pictureOf({
      now: this.#runtime.wallNow(),
      revision: this.#revision,
      store: {
        isAnswering: this.#error === undefined,
        asOf: isoTime(this.#answeredAt),
        ...(this.#error !== undefined && { error: this.#error }),
        endpoints: this.#store.endpoints,
      },
      etcd: this.#etcd,
      namespaces: this.#namespaces.shown,
      unread: this.#namespaces.unread,
      orphans: this.#orphans,
    });
  }
}
