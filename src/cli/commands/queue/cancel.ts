import { type Command, command } from '../../command.js';
import { notFoundInQueue } from '../../hints/unknown-resource.js';

export const queueCancel: Command = command({
  name: 'queue cancel',
  description: `Cancel a waiting or running job.

A waiting job never starts. A running job is signaled to stop and is not retried; under "conclave queue work", its
command receives SIGTERM. If the job still succeeds, it counts as completed. A pending next run of the job is deleted too.`,
  examples: ['conclave queue cancel mails welcome-ada'],
  operands: ['NAME', 'ID'],
  options: {},
  statuses: { 66: 'job not found, or already finished' },
  async run(conclave, { operands: [name, id] }, { print }) {
    const was = await conclave.queue(name).cancel(id);
    if (!was) throw await notFoundInQueue(conclave, name, `no waiting or running job ${JSON.stringify(id)}`);
    print({ id, was }, was === 'waiting' ? 'cancelled' : 'cancellation requested');
  },
});
