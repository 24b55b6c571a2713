// The operations on a large queue. Each one prepares what it needs, and passes the part that counts to `measure`.
import { setTimeout as delay } from 'node:timers/promises';
import { queueName } from './build.js';

/**
 * @typedef {object} Operation
 * @property {string} title
 * @property {(build: import('./build.js').Build, trial: Trial) => Promise<unknown>} run
 * @property {number} [atMost] the goal for the delay, in plain counts
 *
 * @typedef {object} Trial
 * @property {(work: (round: number) => Promise<unknown>, rounds?: number) => Promise<void>} measure
 * @property {{ jobs: number, rounds: number, runMs: number }} size
 */

/** @returns {Operation} */
function onQueue(title, call, optionsOf = () => ({})) {
  return {
    title,
    async run(build, { measure, size }) {
      const queue = await build.queue(optionsOf(size));
      await measure(() => call(queue));
    },
  };
}

const cli = (...args) => ({
  title: `\`conclave ${args.join(' ')}\``,
  run: (build, { measure }) => measure(() => build.run(...args)),
});

export const nothing = {
  title: 'Nothing',
  run: (_build, { measure, size }) => measure(() => delay(size.runMs)),
};
export const inspect = onQueue('`inspect`', (queue) => queue.inspect());
export const firstPage = (state) => onQueue(`First page of ${state} jobs`, (queue) => queue.jobs({ state }));
export const enqueue = (options) => onQueue('`enqueue`', (queue) => queue.enqueue(0, options()));
export const limitedEnqueue = onQueue(
  '`enqueue` with `maxSize`',
  (queue) => queue.enqueue(0),
  ({ jobs }) => ({ maxSize: 2 * jobs }),
);
export const status = cli('status');
export const queueList = cli('queue', 'list');

export const scrape = {
  title: 'Scrapes of a running dashboard',
  run: (build, { measure, size }) =>
    build.withDashboard(async (url) => {
      const read = async () => (await fetch(new URL('metrics', url))).text();
      await read();
      await measure(async () => {
        // The dashboard caches its reads, so the scrapes are some time apart.
        await read();
        await delay(2 * size.runMs);
        await read();
      });
    }),
};

export const workerStart = {
  title: 'A worker starts',
  run: (build, { measure, size: { runMs } }) =>
    measure(async () => {
      const client = await build.connect();
      const signal = AbortSignal.timeout(runMs);
      await client.queue(queueName).work(() => delay(runMs / 2), { signal, drain: true });
      await client.close();
    }),
};

export const clear = {
  title: '`clear`',
  async run(build, { measure }) {
    const queue = await build.queue();
    const { ready } = await queue.inspect();
    await measure(async () => {
      const removed = await queue.clear();
      if (removed !== ready) throw new Error(`clear removed ${removed} of ${ready} jobs`);
    }, 1);
  },
};
