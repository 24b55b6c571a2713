import { fail, finalLength, hourMs, outcomeOf, overlapping, sleep, until } from '../steps.js';

export const workers = {
  'new Worker(name, fn, { concurrency })': {
    async before({ queue, name, Worker, idle }) {
      const handler = overlapping(2);
      for (const n of [1, 2, 3]) await queue.add('job', n);
      new Worker(name, handler, { concurrency: 2 });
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

  'new Worker(name, file)': {
    async before({ queue, queueEvents, name, Worker }) {
      new Worker(name, new URL('../process-id.js', import.meta.url));
      const job = await queue.add('job', 1);
      const pid = await job.waitUntilFinished(queueEvents);
      return { isChild: pid > 0 && pid !== process.pid };
    },
    async after({ queue }) {
      const url = new URL('../process-id.js', import.meta.url);
      void queue.work(url);
      const { id } = await queue.enqueue(1);
      const { result: pid } = await queue.waitFor(id);
      return { isChild: pid > 0 && pid !== process.pid };
    },
    same: { isChild: true },
  },

  'worker.close()': {
    async before({ queue, name, Worker }) {
      const jobs = {};
      const handler = async ({ id, data }, _token, signal) => {
        jobs[id] = 'running';
        jobs[id] = await outcomeOf(() => sleep(data, 'finished', { signal }));
      };
      await queue.add('job', 5_000, { jobId: 'long' });
      await queue.add('job', 1_000, { jobId: 'short' });
      const worker = new Worker(name, handler, { concurrency: 2 });
      await until(() => jobs.short && jobs.long);
      await worker.close();
      return jobs;
    },
    async after({ queue }) {
      const jobs = {};
      const handler = async ({ id, value, signal }) => {
        jobs[id] = 'running';
        jobs[id] = await outcomeOf(() => sleep(value, 'finished', { signal }));
      };
      await queue.enqueue(5_000, { id: 'long' });
      await queue.enqueue(1_000, { id: 'short' });
      const stop = new AbortController();
      const working = queue.work(handler, {
        concurrency: 2,
        signal: stop.signal,
        drain: true,
        drainTimeoutMs: 3_000,
      });
      await until(() => jobs.short && jobs.long);
      stop.abort();
      await working;
      await until(() => jobs.long !== 'running');
      return jobs;
    },
    same: { short: 'finished' },
    differences: { 'Running jobs are aborted after `drainTimeoutMs`': { long: ['finished', 'AbortError'] } },
  },

  'worker.concurrency = n': {
    async before({ queue, name, Worker, idle }) {
      const [raised, lowered] = [overlapping(3), overlapping(1)];
      await queue.addBulk([1, 2, 3, 4, 5, 6].map((data) => ({ name: 'job', data })));
      const worker = new Worker(name, async ({ data }) => {
        if (data === 1) worker.concurrency = 3;
        else if (data > 4) await lowered();
        else await raised().then(() => (worker.concurrency = 1));
      });
      await idle();
      return { peaks: [raised.peak, lowered.peak] };
    },
    async after({ queue, idle }) {
      const [raised, lowered] = [overlapping(3), overlapping(1)];
      await queue.enqueueAll([1, 2, 3, 4, 5, 6].map((value) => ({ value })));
      const slots = [];
      const resize = (n) => {
        for (const slot of slots.splice(n)) slot.abort();
        while (slots.length < n) {
          slots.push(new AbortController());
          void queue.work(handler, { signal: slots.at(-1).signal, drain: true });
        }
      };
      const handler = async ({ value }) => {
        if (value === 1) resize(3);
        else if (value > 4) await lowered();
        else await raised().then(() => resize(1));
      };
      resize(1);
      await idle();
      return { peaks: [raised.peak, lowered.peak] };
    },
    same: { peaks: [3, 1] },
  },

  "worker.on('drained')": {
    async before({ queue, name, Worker }) {
      const ran = [];
      await queue.add('job', 'ready');
      await queue.add('job', 'delayed', { delay: 5_000 });
      const worker = new Worker(name, async (job) => ran.push(job.data));
      await new Promise((resolve) => worker.on('drained', resolve));
      await worker.close();
      return { ran };
    },
    async after({ queue }) {
      const ran = [];
      await queue.enqueue('ready');
      await queue.enqueue('delayed', { delayMs: 5_000 });
      await queue.work(({ value }) => ran.push(value), { untilEmpty: true });
      return { ran };
    },
    differences: { 'It also waits for delayed jobs': { ran: [['ready'], ['ready', 'delayed']] } },
  },

  'job.data': {
    async before({ queue, queueEvents, name, Worker }) {
      new Worker(name, async (job) => ({ value: job.data, id: job.id, attempt: job.attemptsMade }));
      return (await queue.add('job', 7, { jobId: 'a' })).waitUntilFinished(queueEvents);
    },
    async after({ queue }) {
      void queue.work(({ value, id, attempt }) => ({ value, id, attempt }));
      await queue.enqueue(7, { id: 'a' });
      return (await queue.waitFor('a')).result;
    },
    same: { value: 7, id: 'a' },
    differences: { '`attempt` starts at 1': { attempt: [0, 1] } },
  },

  'Date.now() - job.timestamp': {
    async before({ queue, queueEvents, name, Worker }) {
      const start = Date.now();
      const job = await queue.add('job', 1, { delay: 300 });
      new Worker(name, async ({ timestamp }) => Date.now() - timestamp);
      const ms = await job.waitUntilFinished(queueEvents);
      return { includesDelay: ms > 200 && ms <= Date.now() - start };
    },
    async after({ queue }) {
      const start = Date.now();
      const { id } = await queue.enqueue(1, { delayMs: 300 });
      void queue.work(({ enqueuedAt }) => Date.now() - enqueuedAt.getTime());
      const { result: ms } = await queue.waitFor(id);
      return { includesDelay: ms > 200 && ms <= Date.now() - start };
    },
    same: { includesDelay: true },
  },

  'job.updateData(data)': {
    async before({ queue, name, Worker, idle }) {
      const ran = [];
      new Worker(name, async (job) => {
        if (!job.data.isCharged) ran.push('charge');
        await job.updateData({ isCharged: true });
        if (job.attemptsMade === 0) fail();
        ran.push('ship');
      });
      const { id } = await queue.add('job', {}, { attempts: 2 });
      await idle();
      return { ran, isChanged: (await queue.getJob(id)).data.isCharged };
    },
    async after({ conclave, name, idle }) {
      const queue = conclave.queue(name, { attempts: 2 });
      const ran = [];
      let isChanged;
      void queue.work(async (delivery) => {
        await delivery.step('charge', () => ran.push('charge'));
        isChanged = await queue.change(delivery.id, { value: { isCharged: true } });
        if (delivery.attempt === 1) fail();
        ran.push('ship');
      });
      await queue.enqueue({});
      await idle();
      return { ran, isChanged };
    },
    same: { ran: ['charge', 'ship'] },
    differences: { '`queue.change` returns `false` for a running job': { isChanged: [true, false] } },
  },

  'job.moveToDelayed(timestamp, token)': {
    async before({ queue, name, Worker, DelayedError, idle }) {
      const starts = [];
      new Worker(name, async (job, token) => {
        if (starts.push(Date.now()) > 1) return;
        const timestamp = Date.now() + 300;
        await job.moveToDelayed(timestamp, token);
        throw new DelayedError();
      });
      await queue.add('job', 1, { attempts: 1 });
      await idle();
      return { runs: starts.length, hasWaited: starts[1] - starts[0] >= 300 };
    },
    async after({ queue, idle }) {
      const starts = [];
      void queue.work(async (delivery) => {
        if (starts.push(Date.now()) === 1) await delivery.postpone({ delayMs: 300 });
      });
      await queue.enqueue(1, { attempts: 1 });
      await idle();
      return { runs: starts.length, hasWaited: starts[1] - starts[0] >= 300 };
    },
    same: { runs: 2, hasWaited: true },
  },

  "worker.on('active')": {
    async before({ queue, name, Worker }) {
      const log = [];
      let state;
      const worker = new Worker(name, async () => 'done');
      worker.on('active', () => log.push('active'));
      worker.on('completed', async (job, result) => {
        state = await job.getState();
        log.push(`${state} ${result}`);
      });
      await queue.add('job', 1);
      await until(() => log.length === 2);
      return { log, state };
    },
    async after({ queue }) {
      const log = [];
      let state;
      const wrap = (handler) => async (delivery) => {
        log.push('active');
        const result = await handler(delivery);
        ({ state } = await queue.get(delivery.id));
        await delivery.ack(result);
        log.push(`${(await queue.get(delivery.id)).state} ${result}`);
      };
      void queue.work(wrap(() => 'done'));
      await queue.enqueue(1);
      await until(() => log.length === 2);
      return { log, state };
    },
    same: { log: ['active', 'completed done'] },
    differences: { 'The job is still running when the wrapper ends': { state: ['completed', 'running'] } },
  },

  'limiter: { max, duration }': {
    async before({ queue, name, Worker }) {
      const ran = [];
      for (const n of [1, 2, 3]) {
        await queue.add('job', n);
        new Worker(name, async () => ran.push(n), { limiter: { max: 2, duration: hourMs } });
      }
      return { started: await finalLength(ran, 2) };
    },
    async after({ queue }) {
      const ran = [];
      for (const n of [1, 2, 3]) {
        await queue.enqueue(n);
        void queue.work(() => ran.push(n), { rate: { max: 2, perMs: hourMs } });
      }
      return { started: await finalLength(ran, 2) };
    },
    same: { started: 2 },
  },

  'queue.setGlobalConcurrency(n)': {
    async before({ queue, name, Worker, idle }) {
      const handler = overlapping(2);
      await queue.setGlobalConcurrency(2);
      for (const n of [1, 2, 3]) {
        await queue.add('job', n);
        new Worker(name, handler);
      }
      await idle();
      return { peak: handler.peak };
    },
    async after({ conclave, queue, name, idle }) {
      const handler = overlapping(2);
      await queue.setLimits({ concurrency: 2 });
      for (const n of [1, 2, 3]) {
        await queue.enqueue(n);
        void conclave.queue(name).work(handler);
      }
      await idle();
      return { peak: handler.peak };
    },
    same: { peak: 2 },
  },

  'queue.setGlobalRateLimit(n, ms)': {
    async before({ queue, name, Worker }) {
      const ran = [];
      await queue.setGlobalRateLimit(2, hourMs);
      for (const n of [1, 2, 3]) {
        await queue.add('job', n);
        new Worker(name, async () => ran.push(n));
      }
      return { started: await finalLength(ran, 2) };
    },
    async after({ conclave, queue, name }) {
      const ran = [];
      await queue.setLimits({ rate: { max: 2, perMs: hourMs } });
      for (const n of [1, 2, 3]) {
        await queue.enqueue(n);
        void conclave.queue(name).work(() => ran.push(n));
      }
      return { started: await finalLength(ran, 2) };
    },
    same: { started: 2 },
  },

  'queue.rateLimit(ms)': {
    async before({ queue, name, Worker, RateLimitError, idle }) {
      const ran = [];
      const starts = [];
      for (const data of ['a', 'b']) await queue.add('job', data);
      const handler = async (job) => {
        starts.push(Date.now());
        if (ran.push(job.data) > 1) return;
        await queue.rateLimit(1_000);
        throw new RateLimitError();
      };
      new Worker(name, handler, { limiter: { max: 100, duration: 1_000 } });
      await idle();
      return { ran, hasPaused: starts[1] - starts[0] > 900 };
    },
    async after({ queue, idle }) {
      const ran = [];
      const starts = [];
      for (const value of ['a', 'b']) await queue.enqueue(value, { attempts: 1 });
      void queue.work(async (delivery) => {
        starts.push(Date.now());
        if (ran.push(delivery.value) === 1) await delivery.postpone({ delayMs: 1_000, pause: 'queue' });
      });
      await idle();
      return { ran, hasPaused: starts[1] - starts[0] > 900 };
    },
    same: { hasPaused: true },
    differences: {
      'The job moves to the back of the queue': {
        ran: [
          ['a', 'a', 'b'],
          ['a', 'b', 'a'],
        ],
      },
    },
  },
};
