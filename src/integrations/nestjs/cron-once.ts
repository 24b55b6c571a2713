import { shellWord } from '../../base/format.js';
import { sleep } from '../../base/runtime.js';
import { checkOptions } from '../../base/wait.js';
import {
  Conclave,
  type Leadership,
  type QueueOptions,
  type ScheduleOptions,
  type Timing,
} from '../../index.js';
import { listQueues } from '../../queue/read/list-queues.js';
import type { BoundHandler } from './discovery.js';
import { decoratorText, handlerDecorator } from './handler.js';

export interface CronOnceOptions
  extends
    Pick<ScheduleOptions, 'catchUp' | 'attempts' | 'backoff'>,
    Pick<QueueOptions, 'timeoutMs' | 'keepRecent'> {
  /**
   * How to handle an occurrence while the job of an earlier occurrence is still waiting or running.
   *
   * @default 'skip'
   */
  readonly overlap?: ScheduleOptions['overlap'] | undefined;
}

/**
 * How often the schedule is reapplied. Reapplying it costs one read, plus a write if the stored schedule
 * differs.
 */
const rescheduleMs = 60_000;
/** How often a schedule that only other replicas declare is checked again. */
const recheckMs = 60_000;

/**
 * Calls a method in one replica at each occurrence of a schedule. The method receives the `Delivery` of a job
 * that `queue.schedule` enqueued. A run is retried if it throws or its replica is lost.
 *
 * Each name has its own queue, `cron/<application>/<name>`, so only replicas that have the method fire its
 * schedule and claim its jobs. With a shared queue and `scheduleAll`, an old replica would claim jobs that it
 * cannot handle, and would delete the new version's schedules if it restarted during a deploy.
 *
 * @param name identifies the schedule. Keep it the same in all versions of the application, even if the
 *   method is renamed.
 * @param when a cron expression in UTC, `{ cron, timeZone }` or `{ everyMs }`
 */
export function CronOnce(
  name: string,
  when: string | Timing,
  options: CronOnceOptions = {},
): MethodDecorator {
  if (!when)
    throw new TypeError("@CronOnce requires a name and a schedule, as in @CronOnce('report', '0 3 * * *')");
  checkOptions(
    options,
    ['catchUp', 'overlap', 'attempts', 'backoff', 'timeoutMs', 'keepRecent'],
    '@CronOnce',
  );
  const { timeoutMs = Infinity, keepRecent, overlap = 'skip', ...others } = options;
  const timing = typeof when === 'string' ? { cron: when } : when;
  return handlerDecorator('@CronOnce', name, async ({ conclave, application, runtime, call, onError }) => {
    if (application === undefined)
      throw new TypeError(
        "an application name is required to separate its jobs from those of other applications. Pass one to ConclaveModule, as in { application: 'shop' }.",
      );
    const queueName = cronQueuePrefix(application) + name;
    const queue = conclave.queue<null>(queueName, { timeoutMs, keepRecent });
    const schedule = (): Promise<unknown> => queue.schedule(name, timing, null, { ...others, overlap });
    // Every replica stores its schedule at startup, and the last one to start may run an old version. The
    // oldest live replica therefore reapplies its own schedule periodically.
    const reschedule = async ({ stopping }: Leadership): Promise<void> => {
      while (true) {
        await schedule();
        await sleep(runtime, rescheduleMs, { signal: stopping });
      }
    };
    await schedule();
    return [
      (loopOptions) => queue.work(call, { ...loopOptions, onError }),
      (loopOptions) => conclave.election(queueName).lead(reschedule, { ...loopOptions, onError }),
    ];
  });
}

/**
 * Yields a warning for each stored `@CronOnce` schedule that no running replica declares. Every replica that
 * declares one is a candidate in the election named after its queue. While other replicas still do, as in a
 * rolling deploy, the schedule is checked again every minute.
 *
 * Alternative not chosen: deleting the schedule. Its replicas may only be down, for example during a rollback
 * or because they are a separate deployment, and they would then not catch up on the occurrence they missed.
 */
export async function* abandonedSchedules(
  conclave: Conclave,
  handlers: readonly BoundHandler[],
  { application, signal }: { readonly application: string; readonly signal: AbortSignal },
): AsyncGenerator<string> {
  const queuePrefix = cronQueuePrefix(application);
  const client = Conclave.contextOf(conclave);
  const undeclared = new Set<string>();
  for await (const queue of listQueues(client, queuePrefix)) {
    const name = queue.slice(queuePrefix.length);
    if (!handlers.some(({ decorator }) => decorator === decoratorText('@CronOnce', name)))
      undeclared.add(name);
  }
  while (undeclared.size > 0) {
    for (const name of undeclared) {
      const queue = queuePrefix + name;
      if ((await conclave.election(queue).candidates()).length > 0) continue;
      undeclared.delete(name);
      const schedules = await conclave.queue(queue).schedules();
      if (!schedules.some((schedule) => schedule.name === name)) continue;
      const operands = [queue, name, '--namespace', conclave.namespace].map(shellWord).join(' ');
      yield (
        `@CronOnce(${JSON.stringify(name)}) is not in any running replica, but its schedule is still stored. ` +
        `If you removed or renamed it, delete the schedule with: conclave queue unschedule ${operands}`
      );
    }
    if (undeclared.size > 0) await sleep(client.runtime, recheckMs, { signal });
  }
}

/** Returns the start of the queue name of every `@CronOnce` in an application. */
function cronQueuePrefix(application: string): string {
  return `cron/${application}/`;
}
