import { whyUnread } from '../../../queue/read/index.js';
import { type Command, command } from '../../command.js';
import { printJson, printTable, warn } from '../../io/printing.js';

export const queueList: Command = command({
  name: 'queue list',
  description: `List all queues.

Each row shows the number of waiting, running and dead-letter jobs, and the number of idle workers.`,
  examples: ['conclave queue list'],
  operands: [],
  options: {},
  async run(conclave, _, { isJson, reportEmpty }) {
    const rows: (readonly string[])[] = [];
    for await (const name of conclave.queues()) {
      // A list must not convert every queue, nor stop at one that still has old workers.
      const error = await whyUnread(conclave.store, { namespace: conclave.namespace, name });
      if (error !== undefined) {
        warn(error);
        if (isJson) printJson({ name, error });
        rows.push([name, ...Array.from({ length: 7 }, () => '?'), '']);
        continue;
      }
      const state = await conclave.queue(name).inspect();
      if (isJson) printJson({ name, ...state });
      const { ready, delayed, grouped, held, running, dead, workers, isPaused } = state;
      const counts = [ready, delayed, grouped, held, running.length, dead, workers];
      rows.push([name, ...counts.map(String), isPaused ? 'yes' : '']);
    }
    const header = [
      'NAME',
      'READY',
      'DELAYED',
      'GROUPED',
      'HELD',
      'RUNNING',
      'DEAD',
      'IDLE WORKERS',
      'PAUSED',
    ];
    if (!isJson) printTable(header, rows, ['PAUSED']);
    if (rows.length === 0) await reportEmpty('no queues');
  },
});
