import { Pipe } from '../../base/pipe.js';
import { raceSignal } from '../../base/wait.js';
import type { ClientContext } from '../../core/context/client-context.js';
import type { Hold } from '../../core/hold/hold.js';
import { get } from '../../store/model/operations.js';
import type { KeyValue } from '../../store/model/results.js';
import { readAtLeast } from '../../store/read/read-at-least.js';
import { retry, whileUnavailable } from '../../store/request/retry.js';
import type { KeySnapshot } from '../../store/watch/key-source.js';
import type { RangeView } from '../../store/watch/range-view.js';
import { shardCountOf } from './plan.js';
import type { ShardsLayout } from './shards-layout.js';

const unread: KeySnapshot = { revision: 0n, kv: undefined };

/** Watches the plan of a group's shards. All members on one client share one watch. */
export class PlanWatch {
  readonly #client: ClientContext;
  readonly #layout: ShardsLayout;

  /** Performs no I/O. */
  constructor(client: ClientContext, layout: ShardsLayout) {
    this.#client = client;
    this.#layout = layout;
  }

  /**
   * Yields the stored plan, and then each new one. A slow reader gets only the latest. Deletions are skipped,
   * so that the work continues until the planner has restored the plan.
   *
   * @throws the signal's reason; ClosedError; AuthError
   */
  plans(signal: AbortSignal): AsyncIterable<KeyValue> {
    const plans = new Pipe<KeyValue>(signal, 1);
    this.#view()
      .subscribe(
        unread,
        ({ kv }) => {
          if (kv) plans.push(kv);
        },
        signal,
      )
      .catch((error: unknown) => plans.fail(error));
    return plans;
  }

  /**
   * Resolves when the plan that was written at this revision has been deleted or overwritten.
   *
   * @throws the same errors as `plans`
   */
  untilReplaced(modRevision: bigint, signal: AbortSignal): Promise<void> {
    return this.#view().until(
      unread,
      ({ kv: plan, revision }) => revision >= modRevision && plan?.modRevision !== modRevision,
      signal,
    );
  }

  /**
   * Resolves once the plan was for this member's shard count at some revision after the hold's ticket was
   * created. From then on, that ticket prevents a plan for another count. The plan that led to the hold does
   * not prove this, because the watch may lag.
   *
   * @throws the reason of `hold.signal`; ClosedError; AuthError
   */
  async confirmCount({ fencingToken, signal }: Pick<Hold, 'fencingToken' | 'signal'>): Promise<void> {
    const { runtime, views } = this.#client;
    const { planKey, shards } = this.#layout;
    const reads = [get(planKey, { keysOnly: true })];
    const { revision, results } = await retry(
      runtime,
      () => readAtLeast(fencingToken, raceSignal(views.reads.read(reads), signal)),
      whileUnavailable(signal),
    );
    const current = results[0]?.kvs[0]?.modRevision ?? revision;
    await this.#view().until(
      unread,
      ({ kv: plan }) => plan !== undefined && plan.modRevision >= current && shardCountOf(plan) === shards,
      signal,
    );
  }

  #view(): RangeView<KeySnapshot> {
    return this.#client.views.keyView(this.#layout.planKey);
  }
}
