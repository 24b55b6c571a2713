import { sleep } from '../../base/runtime.js';
import { Conclave } from '../../index.js';
import { listQueues } from '../../queue/read/list-queues.js';

export interface ScheduleSearch {
  readonly conclave: Conclave;
  /** The start of the queue name of every `@CronOnce` in the application. */
  readonly queuePrefix: string;
  /** Checks whether this replica has a `@CronOnce` with the given name. */
  readonly isDeclared: (name: string) => boolean;
  readonly signal: AbortSignal;
}

const recheckMs = 60_000;

/**
 * Yields a warning for each stored `@CronOnce` schedule that no running replica declares. Every replica that
 * declares one is a candidate in the election named after its queue. While other replicas still do, as in a
 * rolling deploy, the schedule is checked again every minute.
 *
 * Alternative not chosen: deleting the schedule. Its replicas may only be down, for example during a rollback
 * or because they are a separate deployment, and they would then not catch up on the occurrence they missed.
 */
export async function* abandonedSchedules(search: ScheduleSearch): AsyncGenerator<string> {
  const { conclave, queuePrefix, isDeclared, signal } = search;
  const client = Conclave.contextOf(conclave);
  const undeclared = new Set<string>();
  for await (const queue of listQueues(client, queuePrefix)) {
    const name = queue.slice(queuePrefix.length);
    if (!isDeclared(name)) undeclared.add(name);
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

function shellWord(word: string): string {
  return /^[\w./:@-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`;
}
