import { weakMemo } from '../../base/collections.js';
import { counted } from '../../base/format.js';
import { isoTime } from '../../base/runtime.js';
import type { ClientContext } from '../../core/context/client-context.js';
import type { KeyValue } from '../../store/model/results.js';
import type { QueueContext } from '../model/context.js';
import { aheadAdvice, isAhead, nameIn, type ScheduleRecord } from '../schedule/schedule.js';

type Schedules = ReadonlyMap<string, { readonly kv: KeyValue; readonly record: ScheduleRecord }>;

/** The prefixes of the queues that a client has warned about. This outlasts a restart of the task. */
const warnedOf = weakMemo<ClientContext, Set<string>>(() => new Set());

/** Warns when a queue gets schedules that are ahead of the clock, and again only after it has had none. */
export class AheadSchedules {
  readonly #context: QueueContext;
  readonly #schedules: Schedules;
  readonly #keys = new Set<string>();
  #checkedAt = -Infinity;

  /** @param schedules by key. The caller keeps them current. */
  constructor(context: QueueContext, schedules: Schedules) {
    this.#context = context;
    this.#schedules = schedules;
  }

  /** Checks the schedules that have changed, or all of them if the clock has gone back. */
  check(changed: Iterable<string>): void {
    const { client, layout } = this.#context;
    const now = client.runtime.wallNow();
    for (const key of now < this.#checkedAt ? [...changed, ...this.#schedules.keys()] : changed) {
      const schedule = this.#schedules.get(key);
      if (schedule && isAhead(schedule.record, now)) this.#keys.add(key);
      else this.#keys.delete(key);
    }
    this.#checkedAt = now;
    const warned = warnedOf(client);
    const [firstKey = ''] = this.#keys;
    const first = this.#schedules.get(firstKey);
    if (!first) warned.delete(layout.prefix);
    if (!first || warned.has(layout.prefix)) return;
    warned.add(layout.prefix);
    const others =
      this.#keys.size > 1 ? ` This affects ${counted(this.#keys.size, 'schedule')} of the queue.` : '';
    client.reporter.warn(
      `${layout.title}: schedule ${JSON.stringify(nameIn(first.kv, layout.schedules))} does not fire before ` +
        `${isoTime(first.record.upTo)}, because a clock has already shown that time. It is now ${isoTime(now)}.${others} ${aheadAdvice}`,
    );
  }
}
