import { toText } from '../../base/bytes.js';
import type { Runtime } from '../../base/runtime.js';
import { bodyIn } from '../../queue/model/records.js';
import { QueueLayout } from '../../queue/model/keys.js';
import { countReads, countsIn } from '../../queue/read/counts.js';
import { get, type GetOp, prefix } from '../../store/model/operations.js';
import type { GetResult, KeyValue } from '../../store/model/results.js';
import { BacklogAges } from './backlog-ages.js';
import type { Rates } from './rates.js';
import type { QueueView } from '../views.js';

/** What a look at a queue has told. */
export interface QueueCounts {
  readonly namespace: string;
  readonly name: string;
  readonly jobs: QueueView['jobs'];
  /** Processes that wait for a job. */
  readonly workers: number;
  /** Running jobs whose worker is still there. */
  readonly claims: number;
  /** Processes that would look after the queue: those that have taken a job of it, or scheduled one, and are still there. */
  readonly keepers: number;
  readonly schedules: number;
  readonly paused: KeyValue | undefined;
  /** Since when the job that has waited longest could run. Wall clock, milliseconds since 1970. */
  readonly oldestSince: number | undefined;
  /** When that job was enqueued, which is earlier if it was delayed or tried before. */
  readonly oldestEnqueuedAt: number | undefined;
  /** When the first delayed job is due, by the same clock. */
  readonly due: number | undefined;
  readonly perMinute: QueueView['perMinute'];
  /** For how long each look has found jobs that could run, and nobody who works or waits for one. */
  readonly idleMs: number;
}

/** Running jobs are told from the claims on them by their keys; of more keys than that, half are jobs. */
const mostRunningKeys = 1_000;

/** The job that has waited longest. */
interface Oldest {
  readonly key: string;
  readonly since: number;
  readonly enqueuedAt: number;
}

/** One queue, by counting: the store sends names of single keys, and of the jobs only the one that has waited longest. */
export class CountedQueue {
  readonly layout: QueueLayout;
  readonly #runtime: Runtime;
  readonly #namespace: string;
  readonly #name: string;
  readonly #ages = new BacklogAges();
  /** Undefined while nobody watches its jobs end. */
  rates: Rates | undefined;
  counts: QueueCounts | undefined;
  #oldest: Oldest | undefined;
  #idleSince: number | undefined;

  /** @throws RangeError for a name that no queue has */
  constructor(runtime: Runtime, namespace: string, name: string) {
    this.layout = new QueueLayout(namespace, name);
    this.#runtime = runtime;
    this.#namespace = namespace;
    this.#name = name;
  }

  reads(): readonly GetOp[] {
    const { layout } = this;
    const count = (start: string): GetOp => get(prefix(start), { countOnly: true });
    return [
      count(layout.jobs),
      get(prefix(layout.active), { limit: mostRunningKeys, keysOnly: true }),
      count(layout.maintenance),
      count(layout.legacyMaintenance),
      count(layout.schedules),
      get(layout.paused),
      ...countReads(layout),
    ];
  }

  /** @param results of `reads` @returns the read of the job that has waited longest, if it is another one than before */
  readOfOldest(results: readonly GetResult[], revision: bigint): GetOp | undefined {
    const key = this.#oldestIn(results);
    if (key === undefined || key === this.#oldest?.key) return undefined;
    // At the revision of the results: in a busy queue it has ended since.
    return get(this.layout.relatedTo(key).body, { revision });
  }

  /** @param results of `reads` @param body what `readOfOldest` has found */
  take(results: readonly GetResult[], revision: bigint, body: KeyValue | undefined): void {
    const [all, active, keepers, upkeep, schedules, paused, ...counted] = results;
    const { jobs: queued, workers, due } = countsIn(this.layout, counted);
    const now = this.#runtime.now();
    const numberOf = (result: GetResult | undefined): number => result?.count ?? 0;
    const { ready, grouped, delayed, held, dead } = queued;
    const jobs = { ready, grouped, delayed, held, running: this.#runningIn(active), dead };
    const pause = paused?.kvs[0];
    const claims = numberOf(active) - jobs.running;
    const isIdle = jobs.ready > 0 && claims + workers === 0 && !pause;
    this.#idleSince = isIdle ? (this.#idleSince ?? now) : undefined;
    const key = this.#oldestIn(results);
    const seenAt = this.#ages.see(key && this.layout.arrivalIn(key), revision, this.#runtime.wallNow());
    if (key !== this.#oldest?.key) this.#oldest = key === undefined ? undefined : oldestOf(key, body, seenAt);
    this.counts = {
      ...{ namespace: this.#namespace, name: this.#name, jobs, claims, paused: pause },
      workers,
      keepers: numberOf(keepers) + numberOf(upkeep),
      schedules: numberOf(schedules),
      oldestSince: this.#oldest?.since,
      oldestEnqueuedAt: this.#oldest?.enqueuedAt,
      due,
      perMinute: this.rates?.sample(now, numberOf(all)),
      idleMs: this.#idleSince === undefined ? 0 : now - this.#idleSince,
    };
  }

  #runningIn(active: GetResult | undefined): number {
    if (!active) return 0;
    const isJob = ({ key }: KeyValue): boolean => this.layout.parse(toText(key))?.role === 'running';
    return active.more ? Math.ceil(active.count / 2) : active.kvs.filter(isJob).length;
  }

  #oldestIn(results: readonly GetResult[]): string | undefined {
    const { layout } = this;
    const { firstReady } = countsIn(layout, results.slice(-countReads(layout).length));
    return [...firstReady].sort((a, b) => (layout.arrivalIn(a) < layout.arrivalIn(b) ? -1 : 1))[0];
  }
}

/** A job that was not put right where it waits counts from `seenAt`. */
function oldestOf(key: string, kv: KeyValue | undefined, seenAt: number): Oldest {
  try {
    const { place, enqueuedAt = NaN } = bodyIn(kv) ?? {};
    if (enqueuedAt > 0 && enqueuedAt < seenAt)
      return { key, enqueuedAt, since: place === key ? enqueuedAt : seenAt };
  } catch {
    // A newer version has put it.
  }
  return { key, enqueuedAt: seenAt, since: seenAt };
}
