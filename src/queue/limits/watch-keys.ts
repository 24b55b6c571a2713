import { toText } from '../../base/bytes.js';
import { detached } from '../../base/callback-context.js';
import type { ClientContext } from '../../core/context/client-context.js';
import type { KeyRange } from '../../store/model/operations.js';
import type { KeyValue, StoreEvent } from '../../store/model/results.js';
import { restartBackoff, retry } from '../../store/request/retry.js';
import { RangeView, type Replica, type ViewSource } from '../../store/watch/range-view.js';

/** The keys of a range at one revision. */
export interface KeysAt {
  readonly revision: bigint;
  readonly kvs: readonly KeyValue[];
}

/** Reports the states of a range until `isDone` returns true or the signal aborts. Never rejects. */
export async function watchKeys(
  { store, runtime, idleViews }: ClientContext,
  { range, signal }: { readonly range: KeyRange; readonly signal: AbortSignal },
  isDone: (keys: KeysAt) => boolean,
): Promise<void> {
  const source: ViewSource<KeysAt> = {
    range,
    stateOf: (revision, kvs) => ({ revision, kvs }),
    replicate: (base) => new KeysReplica(base),
  };
  const watch = (): Promise<void> =>
    new RangeView(store, idleViews.resync, source, () => {}).until(
      { revision: 0n, kvs: [] },
      (keys) => keys.revision > 0n && isDone(keys),
      signal,
    );
  const shouldRetry = (): boolean => !signal.aborted;
  const options = { signal, shouldRetry, backoff: restartBackoff, isBackground: true };
  await detached(() => retry(runtime, watch, options)).catch(() => {});
}

class KeysReplica implements Replica<KeysAt> {
  state: KeysAt;
  readonly #byKey: Map<string, KeyValue>;

  constructor(base: KeysAt) {
    this.state = base;
    this.#byKey = new Map(base.kvs.map((kv) => [toText(kv.key), kv]));
  }

  get revision(): bigint {
    return this.state.revision;
  }

  get keyCount(): number {
    return this.#byKey.size;
  }

  apply(revision: bigint, events: readonly StoreEvent[]): void {
    for (const { type, kv } of events) {
      if (type === 'put') this.#byKey.set(toText(kv.key), kv);
      else this.#byKey.delete(toText(kv.key));
    }
    this.state = { revision, kvs: [...this.#byKey.values()] };
  }
}
