import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { FailJob } from '../../../src/index.js';
import { fail, finalLength, hourMs, outcomeOf, sleep, until } from '../steps.js';

export const failures = {
  attempts: {
    async before({ queue, name, Worker, idle }) {
      const runs = { set: 0, unset: 0 };
      await queue.add('job', 'set', { attempts: 2 });
      await queue.add('job', 'unset');
      new Worker(name, async ({ data }) => {
        runs[data]++;
        fail();
      });
      await idle();
      return runs;
    },
    async after({ queue, idle }) {
      const runs = { set: 0, unset: 0 };
      await queue.enqueue('set', { attempts: 2 });
      await queue.enqueue('unset');
      void queue.work(({ value }) => {
        runs[value]++;
        fail();
      });
      await idle();
      return runs;
    },
    same: { set: 2 },
    differences: { 'The default is 3': { unset: [1, 3] } },
  },

  'backoff: { type, delay }': {
    async before({ queue, queueEvents, name, Worker }) {
      const delayed = new Map();
      queueEvents.on('delayed', ({ jobId, delay }) => delayed.set(jobId, delay));
      const due = Date.now() + 1_000 * hourMs;
      await queue.add('job', 1, { jobId: 'unset', attempts: 2 });
      await queue.add('job', 1, {
        jobId: 'set',
        attempts: 2,
        backoff: { type: 'fixed', delay: 1_000 * hourMs },
      });
      new Worker(name, fail);
      await until(() => delayed.has('set'));
      return { isShortened: delayed.get('set') < due, delaysByDefault: delayed.has('unset') };
    },
    async after({ queue }) {
      const starts = [];
      const due = Date.now() + 1_000 * hourMs;
      await queue.enqueue(1, {
        id: 'set',
        attempts: 2,
        backoff: { minMs: 1_000 * hourMs, maxMs: 1_000 * hourMs },
      });
      await queue.enqueue(1, { id: 'unset', attempts: 2 });
      void queue.work(({ id }) => {
        if (id === 'unset') starts.push(Date.now());
        fail();
      });
      await queue.waitFor('unset');
      const { runAt } = await queue.get('set');
      return {
        isShortened: runAt < due && runAt >= due - 500 * hourMs,
        delaysByDefault: starts[1] - starts[0] >= 500,
      };
    },
    differences: {
      'Jitter shortens each delay by up to half.': { isShortened: [false, true] },
      'retries are still delayed': { delaysByDefault: [false, true] },
    },
  },

  'throw new UnrecoverableError(...)': {
    async before({ queue, name, Worker, UnrecoverableError, idle }) {
      let runs = 0;
      new Worker(name, async () => {
        runs++;
        throw new UnrecoverableError('invalid');
      });
      await queue.add('job', 1, { attempts: 3 });
      await idle();
      return { runs, failed: await queue.getFailedCount() };
    },
    async after({ queue, idle }) {
      let runs = 0;
      void queue.work(() => {
        runs++;
        throw new FailJob('invalid');
      });
      await queue.enqueue(1, { attempts: 3 });
      await idle();
      return { runs, failed: (await queue.inspect()).dead };
    },
    same: { runs: 1, failed: 1 },
  },

  "worker.on('failed')": {
    async before({ queue, name, Worker }) {
      const failed = [];
      new Worker(name, fail).on('failed', (job, error) => failed.push(`${job.id} ${error.message}`));
      await queue.add('job', 1, { jobId: 'a', attempts: 2 });
      return { failed, reported: await finalLength(failed, 2) };
    },
    async after({ queue, name }) {
      const failed = [];
      const messages = [];
      const listener = (message) => message.queueName === name && messages.push(message);
      subscribe('conclave:job-failed', listener);
      void queue.work(fail, { onError: (error, delivery) => failed.push(`${delivery.id} ${error.message}`) });
      await queue.enqueue(1, { id: 'a', attempts: 2 });
      const reported = await finalLength(messages, 2);
      unsubscribe('conclave:job-failed', listener);
      return { failed, reported };
    },
    same: { failed: ['a failed', 'a failed'], reported: 2 },
  },

  'job.attemptsMade + 1 >= job.opts.attempts': {
    async before({ queue, name, Worker, idle, crash }) {
      const isLast = [];
      const numbers = [];
      await queue.add('job', 1, { attempts: 2 });
      await crash({ lockDuration: 1_000, stalledInterval: 500 });
      const handler = async (job) => {
        isLast.push(job.attemptsMade + 1 >= job.opts.attempts);
        numbers.push(job.attemptsMade + 1);
        fail();
      };
      new Worker(name, handler, { stalledInterval: 500 });
      await idle();
      return { isLast, numbers };
    },
    async after({ queue, crash }) {
      const isLast = [];
      const numbers = [];
      await queue.enqueue(1, { id: 'a', attempts: 2 });
      await crash({ sessionTtlMs: 2_000 });
      void queue.work((delivery) => {
        isLast.push(delivery.isLastAttempt);
        numbers.push(delivery.attempt);
        fail();
      });
      await queue.waitFor('a');
      return { isLast, numbers };
    },
    same: { isLast: [false, true] },
    differences: {
      '`attempt` also counts crashes': {
        numbers: [
          [1, 2],
          [2, 3],
        ],
      },
    },
  },

  lockDuration: {
    async before({ queue, name, Worker, idle, crash }) {
      const options = { lockDuration: 1_000, stalledInterval: 500 };
      const job = await queue.add('job', 1);
      await crash(options);
      await crash(options);
      new Worker(name, async () => {}, options);
      await idle();
      return { afterTwoCrashes: await job.getState() };
    },
    async after({ queue, crash }) {
      await queue.enqueue(1, { id: 'a' });
      await crash({ sessionTtlMs: 2_000 });
      await crash({ sessionTtlMs: 2_000 });
      void queue.work(() => {});
      return { afterTwoCrashes: (await queue.waitFor('a')).state };
    },
    differences: {
      'By default, a job fails at its third [crash](../guide/queues/retries.md#worker-crashes)': {
        afterTwoCrashes: ['failed', 'completed'],
      },
    },
  },

  'maxStalledCount: n': {
    async before({ queue, name, Worker, crash }) {
      const options = { maxStalledCount: 0, lockDuration: 1_000, stalledInterval: 500 };
      const errors = [];
      let runs = 0;
      await queue.add('job', 1);
      await crash(options);
      const worker = new Worker(name, async () => runs++, options).on('failed', (_job, error) =>
        errors.push(error),
      );
      const failed = await finalLength(errors, 1);
      return { runs, failed, errors: errors.length, zero: worker.opts.maxStalledCount };
    },
    async after({ conclave, queue, name, crash }) {
      const options = { maxCrashes: 1 };
      const errors = [];
      const dead = [];
      let runs = 0;
      const listener = (message) => message.queueName === name && dead.push(message);
      subscribe('conclave:job-dead', listener);
      await queue.enqueue(1);
      await crash({ sessionTtlMs: 2_000 }, options);
      void conclave.queue(name, options).work(() => runs++, { onError: (error) => errors.push(error) });
      const failed = await finalLength(dead, 1);
      unsubscribe('conclave:job-dead', listener);
      return {
        runs,
        failed,
        errors: errors.length,
        zero: await outcomeOf(() => conclave.queue(name, { maxCrashes: 0 })),
      };
    },
    same: { runs: 0, failed: 1 },
    differences: {
      '0 is a `RangeError`': { zero: [0, 'RangeError'] },
      '`onError` is not called for a job that fails by crashing': { errors: [1, 0] },
    },
  },

  'removeOnFail: { age }': {
    async before({ queue, name, Worker, idle }) {
      new Worker(name, fail);
      const run = (jobId) => queue.add('job', 1, { jobId, removeOnFail: { age: 3 } }).then(idle);
      await run('a');
      const isKept = Boolean(await queue.getJob('a'));
      await sleep(3_100);
      await run('b'); // BullMQ removes old jobs when another one fails
      await until(async () => !(await queue.getJob('a')));
      return { isKept };
    },
    async after({ conclave, name, idle }) {
      const queue = conclave.queue(name, { keepDeadMs: 3_000, attempts: 1 });
      void queue.work(fail);
      await queue.enqueue(1, { id: 'a' }).then(idle);
      const isKept = Boolean(await queue.get('a'));
      await until(async () => !(await queue.get('a')));
      return { isKept };
    },
    same: { isKept: true },
  },

  'removeOnFail: true': {
    async before({ queue, name, Worker, idle }) {
      let runs = 0;
      let wasStored = false;
      new Worker(name, async () => {
        runs++;
        fail();
      });
      for (const n of [1, 2]) {
        await queue.add('job', n, { jobId: 'a', removeOnFail: true }).then(idle);
        wasStored ||= Boolean(await queue.getJob('a'));
      }
      return { runs, wasStored, kept: await queue.getFailedCount() };
    },
    async after({ conclave, name }) {
      const queue = conclave.queue(name, { keepDeadMs: 0, reuseId: true, attempts: 1 });
      let runs = 0;
      void queue.work(() => {
        runs++;
        fail();
      });
      const deaths = [];
      for await (const { kind, revision } of queue.events()) {
        if (kind === 'dead') deaths.push(revision);
        if (['watching', 'dead'].includes(kind) && deaths.length < 2) await queue.enqueue(1, { id: 'a' });
        if (kind === 'dropped' && deaths.length === 2)
          return { runs, wasStored: revision > deaths[1], kept: (await queue.inspect()).dead };
      }
    },
    same: { runs: 2, kept: 0 },
    differences: { 'The dead letter exists for a moment': { wasStored: [false, true] } },
  },

  'job.retry()': {
    async before({ queue, name, Worker, idle }) {
      let runs = 0;
      new Worker(name, async () => {
        runs++;
        fail();
      });
      const job = await queue.add('job', 1, { attempts: 2 });
      await idle();
      await job.retry().then(idle);
      await queue.retryJobs().then(idle);
      return { runs };
    },
    async after({ queue, idle }) {
      let runs = 0;
      void queue.work(() => {
        runs++;
        fail();
      });
      const { id } = await queue.enqueue(1, { attempts: 2 });
      await idle();
      await queue.deadLetters.retry(id).then(idle);
      await queue.deadLetters.retryAll().then(idle);
      return { runs };
    },
    differences: { 'The job gets all its attempts again': { runs: [4, 6] } },
  },
};
