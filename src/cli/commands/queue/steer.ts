import { type Command, command } from '../../command.js';
import { parseDuration } from '../../args/option-values.js';
import { printJson, printTable } from '../../io/printing.js';
import { missing } from '../../hints/other-namespaces.js';

export const queuePause: Command = command({
  name: 'queue pause',
  description: `Let no worker take a job.

Running jobs go on. It ends with conclave queue resume.`,
  examples: ['conclave queue pause mails'],
  operands: ['NAME'],
  options: {},
  async run(conclave, { operands: [name] }, { print }) {
    await conclave.queue(name).pause();
    print({ name, isPaused: true }, 'paused');
  },
});

export const queueResume: Command = command({
  name: 'queue resume',
  description: `Let workers take jobs again.`,
  examples: ['conclave queue resume mails'],
  operands: ['NAME'],
  options: {},
  async run(conclave, { operands: [name] }, { print }) {
    await conclave.queue(name).resume();
    print({ name, isPaused: false }, 'resumed');
  },
});

export const queueDrain: Command = command({
  name: 'queue drain',
  description: `Remove all jobs that wait.

Those that run go on, and those that failed for good stay. It works while etcd is over its quota.`,
  examples: ['conclave queue drain mails', 'conclave queue drain mails --older-than 24h'],
  operands: ['NAME'],
  options: {
    'older-than': {
      value: 'TIME',
      description: 'only jobs that were put at least this long ago',
      parse: parseDuration,
    },
  },
  async run(conclave, { operands: [name], options }, { print }) {
    const removed = await conclave.queue(name).clear({ olderThanMs: options['older-than'] ?? 0 });
    print({ name, removed }, `${removed} removed`);
  },
});

export const queueSchedules: Command = command({
  name: 'queue schedules',
  description: `List the schedules of a queue.`,
  examples: ['conclave queue schedules reports'],
  operands: ['NAME'],
  options: {},
  async run(conclave, { operands: [name] }, { isJson, tellWhere }) {
    const schedules = await conclave.queue(name).schedules();
    if (schedules.length === 0) await tellWhere(`there is no schedule at the queue ${JSON.stringify(name)}`);
    if (isJson) {
      for (const schedule of schedules) printJson(schedule);
      return;
    }
    const rows = schedules.map(({ name: id, cron, timeZone, everyMs, last, next }) => [
      id,
      cron === undefined ? `every ${everyMs ?? 0} ms` : `${cron} ${timeZone ?? ''}`.trim(),
      last?.toISOString() ?? '',
      next?.toISOString() ?? '',
    ]);
    printTable(['NAME', 'WHEN', 'LAST', 'NEXT'], rows, ['LAST']);
  },
});

export const queueUnschedule: Command = command({
  name: 'queue unschedule',
  description: `End a schedule.

The jobs that it has put stay.`,
  examples: ['conclave queue unschedule reports nightly'],
  operands: ['NAME', 'ID'],
  options: {},
  statuses: { 66: 'there is no such schedule' },
  async run(conclave, { operands: [name, schedule] }, { print }) {
    if (!(await conclave.queue(name).unschedule(schedule)))
      throw await missing(conclave, `there is no schedule ${JSON.stringify(schedule)}`);
    print({ name, schedule }, 'ended');
  },
});
