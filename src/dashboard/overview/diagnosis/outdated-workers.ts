import { plural } from '../../../base/format.js';
import { outdatedWorkersOf } from '../queues/activity.js';
import type { PolledQueue } from '../queues/queue-state.js';
import { type Finding, listText } from './finding.js';

/** Reports workers of 0.1 on a queue that has limits which they ignore. They do obey a pause of the queue. */
export function checkOutdatedWorkers(queue: PolledQueue): Finding | undefined {
  const { name, overrides = {}, groups, activity } = queue;
  const processes = outdatedWorkersOf(activity);
  const ignored = [
    ...(Object.keys(overrides).length > 0 ? ['its overrides'] : []),
    ...(groups.hasLimits || activity.workers.some(({ profile }) => profile?.groupRate)
      ? ['the rates, overrides and pauses of its groups']
      : []),
  ];
  if (processes.length === 0 || ignored.length === 0) return undefined;
  const names = listText(processes.map((process) => process.name));
  return {
    ...{ cause: 'outdated-worker', title: 'Workers ignore limits', severity: 'warning' },
    ...{ about: queue, ageMs: 0, processes: processes.slice(0, 3) },
    text: `${names} ${plural(processes.length, 'works', 'work')} on queue ${name} with Conclave 0.1, which ignores ${ignored.join(', and ')}`,
    advice: `Upgrade or stop ${names}. Until then, jobs can start in excess of these limits.`,
  };
}
