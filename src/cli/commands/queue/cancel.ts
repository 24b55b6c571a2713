import { type Command, command } from '../../command.js';
import { missing } from '../../hints/other-namespaces.js';

export const queueCancel: Command = command({
  name: 'queue cancel',
  description: `Take back a job that has not ended.

One that waits is never begun. One that runs is told to stop, and is not tried again. Under conclave queue work its
command gets SIGTERM. If it is done all the same, it counts as done.`,
  examples: ['conclave queue cancel mails welcome-ada'],
  operands: ['NAME', 'ID'],
  options: {},
  statuses: { 66: 'there is no such job, or it has ended' },
  async run(conclave, { operands: [name, id] }, { print }) {
    const was = await conclave.queue(name).cancel(id);
    if (!was) throw await missing(conclave, `there is no job ${JSON.stringify(id)}, or it has ended,`);
    print({ id, was }, was === 'waiting' ? 'cancelled' : 'told to stop');
  },
});
