import type { Conclave } from '../../../client/conclave.js';
import { QueueLayout } from '../../../queue/model/keys.js';
import { readTogether } from '../../../store/read/read-together.js';
import { groupIn, groupReads, type JobGroup } from '../queues/job-groups.js';
import type { QueueView, ResourceId } from '../views.js';
import { unlessNewerVersion } from './job-views.js';

export interface JobGroupRequest {
  readonly queue: ResourceId;
  readonly group: string;
}

export type CountedGroup = JobGroup & Pick<QueueView, 'jobs'>;

/**
 * Reads the limits and job counts of one group.
 *
 * @returns undefined if a newer version wrote its jobs
 * @throws the same errors as `Queue.inspect`
 */
export async function readJobGroup(
  conclave: Conclave,
  { queue, group }: JobGroupRequest,
): Promise<CountedGroup | undefined> {
  const layout = new QueueLayout(queue.namespace, queue.name);
  await using client = conclave.inNamespace(queue.namespace);
  const [state, { results }] = await Promise.all([
    client.queue(queue.name).inspect({ group }).catch(unlessNewerVersion),
    readTogether(client.store, groupReads(layout, group)),
  ]);
  if (!state) return undefined;
  const { ready, grouped, delayed, held, running, dead } = state;
  return {
    ...groupIn(layout, group, results),
    jobs: { ready, grouped, delayed, held, running: running.length, dead },
  };
}
