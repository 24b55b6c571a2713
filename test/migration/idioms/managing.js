import { fail, finalLength, hourMs, outcomeOf, sleep, until } from '../steps.js';

export const managing = {
  'job.waitUntilFinished(queueEvents)': {
    async before({ queue, queueEvents, name, Worker, idle }) {
      new Worker(name, async ({ data }) => (data.fails ? fail() : data.result));
      const run = async (data) => {
        const job = await queue.add('job', data);
        await idle();
        return outcomeOf(() => job.waitUntilFinished(queueEvents));
      };
      return { good: await run({ result: 7 }), bad: await run({ fails: true }), empty: await run({}) };
    },
    async after({ queue, idle }) {
      void queue.work(({ value }) => (value.fails ? fail() : value.result));
      const run = async (value) => {
        const { id } = await queue.enqueue(value, { attempts: 1 });
        await idle();
        return outcomeOf(() =>
          queue.waitFor(id).then(({ state, result }) => (state === 'completed' ? (result ?? null) : state)),
        );
      };
      return { good: await run({ result: 7 }), bad: await run({ fails: true }), empty: await run({}) };
    },
    same: { good: 7, empty: null },
    differences: {
      'It also resolves for a failed job': { bad: ['Error', 'dead'] },
    },
  },

  "queueEvents.on('completed')": {
    async before({ queue, queueEvents, name, Worker }) {
      const log = [];
      queueEvents.on('completed', ({ jobId }) => log.push(`${jobId} completed`));
      queueEvents.on('failed', ({ jobId }) => log.push(`${jobId} failed`));
      for (const jobId of ['good', 'bad']) await queue.add('job', 1, { jobId, attempts: 2 });
      new Worker(name, async ({ id }) => id === 'good' || fail());
      await finalLength(log, 2);
      return { log };
    },
    async after({ queue }) {
      const log = [];
      for (const id of ['good', 'bad']) await queue.enqueue(1, { id, attempts: 2 });
      for await (const event of queue.events()) {
        if (event.kind === 'watching') void queue.work(({ id }) => id === 'good' || fail());
        if (event.kind === 'completed') log.push(`${event.id} completed`);
        if (event.kind === 'dead') log.push(`${event.id} failed`);
        if (log.length === 2) break;
      }
      return { log };
    },
    same: { log: ['good completed', 'bad failed'] },
  },

  'job.updateProgress(n)': {
    async before({ queue, queueEvents, name, Worker }) {
      const seen = [];
      queueEvents.on('progress', ({ data }) => seen.push(data));
      await queue.add('job', 1);
      new Worker(name, async (job) => {
        for (const n of [10, 100]) await job.updateProgress(n);
      });
      await finalLength(seen, 2);
      return { seen };
    },
    async after({ queue }) {
      const seen = [];
      const { id } = await queue.enqueue(1);
      const handler = async (delivery) => {
        for (const n of [10, 100]) await delivery.progress(n);
      };
      for await (const event of queue.events({ id })) {
        if (event.kind === 'state') void queue.work(handler);
        if (event.kind === 'progress') seen.push(event.value);
      }
      return { seen };
    },
    same: { seen: [10, 100] },
  },

  'queue.getJob(id)': {
    async before({ queue, name, Worker, idle }) {
      const { id } = await queue.add('job', 'input');
      new Worker(name, async () => 'output');
      await idle();
      const job = await queue.getJob(id);
      return { result: job.returnvalue, value: job.data };
    },
    async after({ queue, idle }) {
      const { id } = await queue.enqueue('input');
      void queue.work(() => 'output');
      await idle();
      const { result, value } = await queue.get(id);
      return { result, value };
    },
    same: { result: 'output' },
    differences: { 'A completed job no longer has its `value`': { value: ['input', undefined] } },
  },

  'queue.getJobCounts()': {
    async before({ queue }) {
      await queue.addBulk(Array.from({ length: 200 }, (_, n) => ({ name: 'job', data: n + 1 })));
      const jobs = await queue.getJobs('waiting');
      return {
        count: (await queue.getJobCounts()).waiting,
        hasAll: jobs.length === 200,
        first: jobs[0].data,
      };
    },
    async after({ queue }) {
      await queue.enqueueAll(Array.from({ length: 200 }, (_, n) => ({ value: n + 1 })));
      const { jobs } = await queue.jobs({ state: 'ready' });
      return { count: (await queue.inspect()).ready, hasAll: jobs.length === 200, first: jobs[0].value };
    },
    same: { count: 200 },
    differences: {
      '`jobs` returns one page, starting with the next job to run': {
        hasAll: [true, false],
        first: [200, 1],
      },
    },
  },

  'queue.getCompleted()': {
    async before({ queue, name, Worker, idle }) {
      const worker = new Worker(name, async ({ data }) => (data > 0 ? 10 * data : fail()));
      for (const n of [2, -1, 1, -2]) await queue.add('job', n).then(idle);
      await worker.close();
      const completed = (await queue.getCompleted()).map((job) => [job.data, job.returnvalue]);
      const [{ data: failed, failedReason: error }] = await queue.getFailed();
      const count = (await queue.getJobCounts('completed')).completed;
      await queue.retryJobs();
      return { completed, failed, error, count, afterRetry: (await queue.getFailed()).length };
    },
    async after({ conclave, name }) {
      const queue = conclave.queue(name, { keepRecent: 10, attempts: 1 });
      for (const n of [2, -1, 1, -2]) await queue.enqueue(n);
      await queue.work(({ value }) => (value > 0 ? 10 * value : fail()), { untilEmpty: true });
      const { jobs, total } = await queue.recent({ state: 'completed' });
      const dead = async () => (await queue.recent({ state: 'dead' })).jobs;
      const completed = jobs.map((job) => [job.value, job.result]);
      const [{ value: failed, error }] = await dead();
      await queue.deadLetters.retryAll();
      return { completed, failed, error, count: total, afterRetry: (await dead()).length };
    },
    same: {
      completed: [
        [1, 10],
        [2, 20],
      ],
      failed: -2,
      count: 2,
    },
    differences: {
      'A retried job stays listed': { afterRetry: [0, 2] },
      "`error` includes the error's name": { error: ['failed', 'Error: failed'] },
    },
  },

  'queue.getJobCountByTypes(...)': {
    async before({ queue, name, Worker }) {
      const ran = [];
      const count = () => queue.getJobCountByTypes('waiting', 'delayed', 'active');
      for (const delay of [0, 500]) await queue.add('job', delay, { delay });
      const atStart = { running: await queue.getActiveCount(), unfinished: await count() };
      new Worker(name, (job) => sleep(100).then(() => ran.push(job.data)));
      await until(async () => (await count()) === 0);
      return { ...atStart, finished: ran.length };
    },
    async after({ queue }) {
      const ran = [];
      const count = async () => {
        const { ready, delayed, grouped, held, running } = await queue.inspect();
        return ready + delayed + grouped + held + running.length;
      };
      for (const delayMs of [0, 500]) await queue.enqueue(delayMs, { delayMs });
      const atStart = { running: (await queue.inspect()).running.length, unfinished: await count() };
      void queue.work(({ value }) => sleep(100).then(() => ran.push(value)));
      await until(async () => (await count()) === 0);
      return { ...atStart, finished: ran.length };
    },
    same: { running: 0, unfinished: 2, finished: 2 },
  },

  'queue.pause()': {
    async before({ queue, name, Worker, idle }) {
      const ran = [];
      await queue.pause();
      await queue.add('job', 1);
      new Worker(name, async (job) => ran.push(job.data));
      const whilePaused = await finalLength(ran, 0);
      await queue.resume().then(idle);
      return { whilePaused, ran };
    },
    async after({ queue, idle }) {
      const ran = [];
      await queue.pause();
      await queue.enqueue(1);
      void queue.work(({ value }) => ran.push(value));
      const whilePaused = await finalLength(ran, 0);
      await queue.resume().then(idle);
      return { whilePaused, ran };
    },
    same: { whilePaused: 0, ran: [1] },
  },

  'queue.remove(id)': {
    async before({ queue, name, Worker, idle }) {
      const ids = ['broken', 'running', 'waiting'];
      const ran = [];
      let isAborted;
      for (const jobId of ids) await queue.add('job', 1, { jobId });
      new Worker(name, async (job, _token, signal) => {
        if (ran.push(job.id) === 1) fail();
        for (const id of ids) await queue.remove(id);
        await sleep(500);
        isAborted = signal.aborted;
      });
      await idle();
      return { ran, isAborted, isLeft: Boolean(await queue.getJob('broken')) };
    },
    async after({ queue, idle }) {
      const ids = ['broken', 'running', 'waiting'];
      const ran = [];
      let isAborted;
      for (const id of ids) await queue.enqueue(1, { id, attempts: 1 });
      void queue.work(async (delivery) => {
        if (ran.push(delivery.id) === 1) fail();
        for (const id of ids) await queue.cancel(id);
        await until(() => delivery.signal.aborted);
        isAborted = true;
      });
      await until(() => isAborted).then(idle);
      return { ran, isAborted, isLeft: await queue.deadLetters.drop('broken') };
    },
    same: { ran: ['broken', 'running'] },
    differences: {
      'It also aborts a running job': { isAborted: [false, true] },
      'leaves a failed job': { isLeft: [false, true] },
    },
  },

  'worker.cancelJob(id)': {
    async before({ queue, name, Worker, idle }) {
      let runs = 0;
      const { id } = await queue.add('job', 1, { attempts: 2 });
      const worker = new Worker(name, async (_job, _token, signal) => {
        if (++runs === 1) await sleep(hourMs, null, { signal });
      });
      await until(() => runs > 0);
      worker.cancelJob(id);
      await idle();
      return { runs };
    },
    async after({ queue, idle }) {
      let runs = 0;
      const { id } = await queue.enqueue(1, { attempts: 2 });
      void queue.work(async ({ signal }) => {
        if (++runs === 1) await sleep(hourMs, null, { signal });
      });
      await until(() => runs > 0);
      await queue.cancel(id);
      await idle();
      return { runs };
    },
    differences: { 'The job is not retried': { runs: [2, 1] } },
  },

  'job.changeDelay': {
    async before({ queue }) {
      const job = await queue.add('job', 'old', { delay: hourMs });
      await job.changeDelay(2 * hourMs);
      await job.changePriority({ priority: 5 });
      await job.updateData('new');
      const { data, priority, delay } = await queue.getJob(job.id);
      return { value: data, priority, hours: delay / hourMs };
    },
    async after({ queue }) {
      const { id } = await queue.enqueue('old', { delayMs: hourMs });
      await queue.change(id, { delayMs: 2 * hourMs, priority: 5, value: 'new' });
      const { value, priority, runAt } = await queue.get(id);
      return { value, priority, hours: Math.round((runAt - Date.now()) / hourMs) };
    },
    same: { value: 'new', priority: 5, hours: 2 },
  },

  'job.promote()': {
    async before({ queue }) {
      const job = await queue.add('job', 1, { delay: hourMs });
      await job.promote();
      return { ready: await queue.getWaitingCount() };
    },
    async after({ queue }) {
      const { id } = await queue.enqueue(1, { delayMs: hourMs });
      await queue.change(id, { delayMs: 0 });
      return { ready: (await queue.inspect()).ready };
    },
    same: { ready: 1 },
  },

  'queue.drain()': {
    async before({ queue }) {
      for (const delay of [0, hourMs]) await queue.add('job', 1, { delay });
      await queue.drain();
      const { waiting, delayed } = await queue.getJobCounts();
      return { ready: waiting, delayed };
    },
    async after({ queue }) {
      for (const delayMs of [0, hourMs]) await queue.enqueue(1, { delayMs });
      await queue.clear();
      const { ready, delayed } = await queue.inspect();
      return { ready, delayed };
    },
    same: { ready: 0 },
    differences: { 'It always deletes delayed jobs too': { delayed: [1, 0] } },
  },

  "queue.clean(ms, 0, 'completed')": {
    async before({ queue, name, Worker, idle }) {
      new Worker(name, async ({ id }) => id === 'good' || fail());
      for (const jobId of ['good', 'bad']) await queue.add('job', 1, { jobId }).then(idle);
      await sleep(200);
      const removed = [];
      for (const ms of [hourMs, 100]) removed.push((await queue.clean(ms, 0, 'completed')).length);
      return {
        removed,
        exist: [Boolean(await queue.getJob('good')), Boolean(await queue.getJob('bad'))],
        listed: (await queue.getJobs(['completed', 'failed'])).length,
      };
    },
    async after({ conclave, name, idle }) {
      const queue = conclave.queue(name, { keepRecent: 10, attempts: 1 });
      void queue.work(({ id }) => id === 'good' || fail());
      for (const id of ['good', 'bad']) await queue.enqueue(1, { id }).then(idle);
      await sleep(200);
      const removed = [];
      for (const olderThanMs of [hourMs, 100]) removed.push(await queue.clearFinished({ olderThanMs }));
      return {
        removed,
        exist: [Boolean(await queue.get('good')), Boolean(await queue.get('bad'))],
        listed: (await queue.recent()).total,
      };
    },
    same: { removed: [0, 1], exist: [false, true] },
    differences: { "which also deletes failed jobs' records": { listed: [1, 0] } },
  },

  "queue.clean(ms, 0, 'failed')": {
    async before({ queue, name, Worker, idle }) {
      const worker = new Worker(name, fail);
      await queue.add('job', 1).then(idle);
      await worker.close();
      for (const delay of [0, hourMs]) await queue.add('job', 1, { delay });
      await sleep(200);
      const removed = { failed: [], waiting: [] };
      for (const ms of [hourMs, 100]) {
        removed.failed.push((await queue.clean(ms, 0, 'failed')).length);
        removed.waiting.push((await queue.clean(ms, 0, 'wait')).length);
      }
      return removed;
    },
    async after({ queue }) {
      await queue.enqueue(1);
      await (await queue.receive()).fail(new Error('failed'));
      for (const delayMs of [0, hourMs]) await queue.enqueue(1, { delayMs });
      await sleep(200);
      const removed = { failed: [], waiting: [] };
      for (const olderThanMs of [hourMs, 100]) {
        removed.failed.push(await queue.deadLetters.dropAll({ olderThanMs }));
        removed.waiting.push(await queue.clear({ olderThanMs }));
      }
      return removed;
    },
    same: { failed: [0, 1] },
    differences: {
      'which includes delayed jobs': {
        waiting: [
          [0, 1],
          [0, 2],
        ],
      },
    },
  },
};
