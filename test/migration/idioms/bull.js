import { jobType } from '../../../src/index.js';
import { fail, outcomeOf, overlapping, sleep, until } from '../steps.js';

export const bull = {
  'queue.process(n, fn)': {
    async before({ queue, idle }) {
      const handler = overlapping(2);
      for (const n of [1, 2, 3]) await queue.add(n);
      void queue.process(2, handler);
      await idle();
      return { peak: handler.peak };
    },
    async after({ queue, idle }) {
      const handler = overlapping(2);
      for (const n of [1, 2, 3]) await queue.enqueue(n);
      void queue.work(handler, { concurrency: 2 });
      await idle();
      return { peak: handler.peak };
    },
    same: { peak: 2 },
  },

  "queue.process('mail', fn)": {
    async before({ queue, idle }) {
      const handler = overlapping(2);
      for (const type of ['mail', 'text']) void queue.process(type, handler);
      for (const type of ['mail', 'text']) await queue.add(type, {});
      await idle();
      return { peak: handler.peak };
    },
    async after({ conclave, name, idle }) {
      const queue = conclave.queue(name, { types: { mail: jobType(), text: jobType() } });
      const handler = overlapping(1);
      void queue.work({ mail: handler, text: handler }, { concurrency: 1 });
      for (const type of ['mail', 'text']) await queue.enqueue({ type });
      await idle();
      return { peak: handler.peak };
    },
    differences: { 'All types share one `concurrency`': { peak: [2, 1] } },
  },

  'queue.process((job, done) => ...)': {
    async before({ queue }) {
      void queue.process((_job, done) => void setTimeout(() => done(null, 'late'), 100));
      return { result: await (await queue.add(1)).finished() };
    },
    async after({ queue }) {
      void queue.work((_delivery, done) => void setTimeout(() => done?.(null, 'late'), 100));
      await queue.enqueue(1, { id: 'a' });
      return { result: (await queue.waitFor('a')).result };
    },
    differences: { 'the job completes when the handler returns': { result: ['late', undefined] } },
  },

  timeout: {
    async before({ queue }) {
      const log = [];
      await queue.add(2_000, { timeout: 100 });
      await queue.add(1);
      void queue.process(async ({ data }) => log.push(await sleep(data, data)));
      await until(() => log.length === 2);
      return { failed: await queue.getFailedCount(), finished: log };
    },
    async after({ queue }) {
      const log = [];
      await queue.enqueue(2_000, { timeoutMs: 100, attempts: 1 });
      await queue.enqueue(1);
      let aborted;
      const handler = async ({ value, signal }) => {
        log.push(await sleep(value, value));
        aborted ??= signal.aborted;
      };
      void queue.work(handler, { drainTimeoutMs: 10_000 });
      await until(() => log.length === 2 && aborted);
      return { failed: (await queue.inspect()).dead, finished: log };
    },
    same: { failed: 1 },
    differences: {
      'a handler that ignores it delays the next job by up to `drainTimeoutMs`': {
        finished: [
          [1, 2_000],
          [2_000, 1],
        ],
      },
    },
  },

  'job.finished()': {
    async before({ queue }) {
      void queue.process(async ({ data }) => (data.id === 'bad' ? fail() : 7));
      const run = (id) => outcomeOf(async () => (await queue.add({ id })).finished());
      return { good: await run('good'), bad: await run('bad') };
    },
    async after({ queue }) {
      void queue.work(({ id }) => (id === 'bad' ? fail() : 7));
      const run = (id) => queue.enqueue(1, { id, attempts: 1 }).then(() => queue.waitFor(id));
      return { good: (await run('good')).result, bad: (await run('bad')).state };
    },
    same: { good: 7 },
    differences: { 'It also resolves for a failed job': { bad: ['Error', 'dead'] } },
  },

  priority: {
    async before({ queue, idle }) {
      const ran = [];
      for (const priority of [undefined, 1, 2]) await queue.add({ priority }, { priority });
      void queue.process(async ({ data }) => ran.push(data.priority ?? 'none'));
      await idle();
      return { ran };
    },
    async after({ queue, idle }) {
      const ran = [];
      for (const priority of [undefined, 1, 2]) await queue.enqueue(priority ?? 'none', { priority });
      void queue.work(({ value }) => ran.push(value));
      await idle();
      return { ran };
    },
    differences: {
      'Higher numbers run first.': {
        ran: [
          [1, 2, 'none'],
          [2, 1, 'none'],
        ],
      },
    },
  },
};
