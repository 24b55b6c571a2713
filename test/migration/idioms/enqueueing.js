import { createHash } from 'node:crypto';
import { fail, finalLength, outcomeOf, sleep, until } from '../steps.js';

export const enqueueing = {
  'queue.add(name, data)': {
    async before({ queue, name, Worker, idle }) {
      const ran = [];
      await queue.add('mail', { to: 'ann' });
      await queue.addBulk([{ name: 'text', data: { to: 'bob' } }]);
      new Worker(name, async (job) => ran.push(`${job.name} ${job.data.to}`));
      await idle();
      return { ran };
    },
    async after({ queue, idle }) {
      const ran = [];
      await queue.enqueue({ type: 'mail', to: 'ann' });
      await queue.enqueueAll([{ value: { type: 'text', to: 'bob' } }]);
      void queue.work(({ value }) => ran.push(`${value.type} ${value.to}`));
      await idle();
      return { ran };
    },
    same: { ran: ['mail ann', 'text bob'] },
  },

  'await queue.add(...)': {
    async before({ disconnected }) {
      const { queue, restore } = await disconnected();
      const adding = outcomeOf(() => queue.add('job', 1).then(() => 'stored'));
      await sleep(6_000).then(restore);
      return { outcome: await adding, jobs: await queue.count() };
    },
    async after({ disconnected }) {
      const { queue, restore } = await disconnected({ dialTimeoutMs: 5_000 });
      const enqueue = () => outcomeOf(() => queue.enqueue(1, { id: 'a' }).then(() => 'stored'));
      const outcome = await enqueue();
      await restore();
      await until(async () => (await enqueue()) === 'stored');
      return { outcome, jobs: (await queue.inspect()).ready };
    },
    same: { jobs: 1 },
    differences: {
      '`enqueue` [rejects](../guide/queues/enqueueing.md#when-something-fails) after about `dialTimeoutMs`': {
        outcome: ['stored', 'UnavailableError'],
      },
    },
  },

  data: {
    async before({ queue, queueEvents, name, Worker }) {
      const data = 'x'.repeat(900_000);
      const errors = [];
      new Worker(name, async () => data).on('error', (error) => errors.push(error));
      const job = await queue.add('job', 1);
      const result = await job.waitUntilFinished(queueEvents);
      const large = await outcomeOf(() => queue.add('job', data).then(() => 'accepted'));
      return { state: await job.getState(), length: result.length, errors: errors.length, large };
    },
    async after({ queue }) {
      const value = 'x'.repeat(900_000);
      const errors = [];
      await queue.enqueue(1, { id: 'a' });
      await queue.work(() => value, { untilEmpty: true, onError: (error) => errors.push(error) });
      const { state, result } = await queue.get('a');
      const large = await outcomeOf(() => queue.enqueue(value));
      return { state, length: result?.length, errors: errors.length, large };
    },
    same: { state: 'completed' },
    differences: {
      'A value of more than 900,000 bytes of JSON is a `RangeError`. Such a result is dropped': {
        large: ['accepted', 'RangeError'],
        length: [900_000, undefined],
        errors: [0, 1],
      },
    },
  },

  jobId: {
    async before({ queue, name, Worker, idle }) {
      const ran = [];
      new Worker(name, async (job) => ran.push(job.data));
      for (const data of ['first', 'duplicate', 'late']) {
        if (data === 'late') await sleep(4_000);
        await queue.add('job', data, { jobId: 'a' });
        await idle();
      }
      return { ran };
    },
    async after({ conclave, name, idle }) {
      const queue = conclave.queue(name, { keepMs: 3_000 });
      const ran = [];
      void queue.work(({ value }) => ran.push(value));
      for (const value of ['first', 'duplicate', 'late']) {
        if (value === 'late') await until(async () => !(await queue.get('a')));
        await queue.enqueue(value, { id: 'a' });
        await idle();
      }
      return { ran };
    },
    differences: {
      'A completed job reserves its id only for `keepMs`': { ran: [['first'], ['first', 'late']] },
    },
  },

  'removeOnComplete: true': {
    async before({ queue, name, Worker, idle }) {
      const runs = { good: 0, bad: 0 };
      new Worker(name, async ({ id }) => {
        runs[id]++;
        if (id === 'bad') fail();
      });
      for (const jobId of ['good', 'good', 'bad', 'bad']) {
        await queue.add('job', 1, { jobId, removeOnComplete: true });
        await idle();
      }
      return runs;
    },
    async after({ conclave, name, idle }) {
      const queue = conclave.queue(name, { reuseId: true, attempts: 1 });
      const runs = { good: 0, bad: 0 };
      void queue.work(({ id }) => {
        runs[id]++;
        if (id === 'bad') fail();
      });
      for (const id of ['good', 'good', 'bad', 'bad']) {
        await queue.enqueue(1, { id });
        await idle();
      }
      return runs;
    },
    same: { good: 2 },
    differences: { 'A new job also replaces a dead letter': { bad: [1, 2] } },
  },

  'removeOnComplete: { age }': {
    async before({ queue, name, Worker, idle }) {
      new Worker(name, async () => 1);
      const run = (jobId) => queue.add('job', 1, { jobId, removeOnComplete: { age: 3 } }).then(idle);
      await run('a');
      const isKept = Boolean(await queue.getJob('a'));
      await sleep(3_100);
      await run('b'); // BullMQ removes old jobs when another one finishes
      await until(async () => !(await queue.getJob('a')));
      return { isKept };
    },
    async after({ conclave, name, idle }) {
      const queue = conclave.queue(name, { keepMs: 3_000 });
      void queue.work(() => 1);
      await queue.enqueue(1, { id: 'a' }).then(idle);
      const isKept = Boolean(await queue.get('a'));
      await until(async () => !(await queue.get('a')));
      return { isKept };
    },
    same: { isKept: true },
  },

  'removeOnComplete: n': {
    async before({ queue, name, Worker, idle }) {
      const opts = { removeOnComplete: 2, removeOnFail: { count: 2 } };
      new Worker(name, async ({ id }) => id.startsWith('good') || fail());
      for (const jobId of ['bad1', 'bad2', 'bad3', 'bad4', 'good1', 'good2', 'good3'])
        await queue.add('job', 1, { jobId, ...opts }).then(idle);
      const idsOf = (jobs) => jobs.map(({ id }) => id);
      return {
        completed: idsOf(await queue.getCompleted()),
        failed: idsOf(await queue.getFailed()),
        hasOldest: [Boolean(await queue.getJob('good1')), Boolean(await queue.getJob('bad1'))],
      };
    },
    async after({ conclave, name, idle }) {
      const queue = conclave.queue(name, { keepRecent: 2, attempts: 1 });
      void queue.work(({ id }) => id.startsWith('good') || fail());
      for (const id of ['bad1', 'bad2', 'bad3', 'bad4', 'good1', 'good2', 'good3'])
        await queue.enqueue(1, { id }).then(idle);
      const idsOf = async (state) => (await queue.recent({ state })).jobs.map(({ id }) => id);
      await until(async () => (await idsOf('dead')).length < 4);
      return {
        completed: await idsOf('completed'),
        failed: await idsOf('dead'),
        hasOldest: [Boolean(await queue.get('good1')), Boolean(await queue.get('bad1'))],
      };
    },
    same: { failed: ['bad4', 'bad3'] },
    differences: {
      'up to twice as many': {
        completed: [
          ['good3', 'good2'],
          ['good3', 'good2', 'good1'],
        ],
      },
      'Results and dead letters still expire only by age': {
        hasOldest: [
          [false, false],
          [true, true],
        ],
      },
    },
  },

  'jobId: path': {
    async before({ queue }) {
      const path = '/photos'.repeat(60);
      const add = () => queue.add('job', path, { jobId: path });
      await add();
      await add();
      return { waiting: await queue.count(), unhashed: await outcomeOf(() => add().then(() => 'accepted')) };
    },
    async after({ queue }) {
      const path = '/photos'.repeat(60);
      const add = () => queue.enqueue(path, { id: createHash('sha256').update(path).digest('hex') });
      await add();
      await add();
      return {
        waiting: (await queue.inspect()).ready,
        unhashed: await outcomeOf(() => queue.enqueue(path, { id: path })),
      };
    },
    same: { waiting: 1 },
    differences: {
      'An id of more than 512 bytes after URL encoding is a `RangeError`': {
        unhashed: ['accepted', 'RangeError'],
      },
    },
  },

  'deduplication: { id }': {
    async before({ queue, name, Worker, idle }) {
      const ran = [];
      const add = (data) => queue.add('job', data, { deduplication: { id: 'a' } });
      await add('first');
      await add('duplicate');
      new Worker(name, async (job) => ran.push(job.data));
      await idle();
      await add('later').then(idle);
      return { ran };
    },
    async after({ queue, idle }) {
      const ran = [];
      const add = (value) => queue.enqueue(value, { id: 'a', reuseId: true });
      await add('first');
      await add('duplicate');
      void queue.work(({ value }) => ran.push(value));
      await idle();
      await add('later').then(idle);
      return { ran };
    },
    same: { ran: ['first', 'later'] },
  },

  'deduplication: { id, ttl, extend: true, replace: true }': {
    async before({ queue, name, Worker, idle }) {
      const ran = [];
      const deduplication = { id: 'a', ttl: 2_000, extend: true, replace: true };
      const add = (data) => queue.add('job', data, { deduplication, delay: 2_000 });
      await add('old');
      await add('new');
      new Worker(name, async (job) => {
        if (ran.push(job.data) === 1) await sleep(500).then(() => add('while running'));
      });
      await idle();
      return { ran };
    },
    async after({ queue }) {
      const ran = [];
      const add = (value) => queue.enqueue(value, { id: 'a', replace: true, delayMs: 2_000 });
      await add('old');
      await add('new');
      void queue.work(async ({ value }) => {
        if (ran.push(value) === 1) await add('while running');
      });
      await finalLength(ran, 2);
      return { ran };
    },
    same: { ran: ['new', 'while running'] },
  },

  delay: {
    async before({ queue, name, Worker, idle }) {
      const due = Date.now() + 500;
      const early = [];
      new Worker(name, async () => early.push(Date.now() < due));
      await queue.add('job', 1, { delay: 500 });
      await queue.add('job', 2, { delay: Math.max(0, due - Date.now()) });
      await idle();
      return { early };
    },
    async after({ queue, idle }) {
      const due = Date.now() + 500;
      const early = [];
      void queue.work(() => early.push(Date.now() < due));
      await queue.enqueue(1, { delayMs: 500 });
      await queue.enqueue(2, { runAt: due });
      await idle();
      return { early };
    },
    same: { early: [false, false] },
  },

  priority: {
    async before({ queue, name, Worker, idle }) {
      const ran = [];
      for (const priority of [1, undefined, 2]) await queue.add('job', priority ?? 'none', { priority });
      new Worker(name, async (job) => ran.push(job.data));
      await idle();
      return { ran };
    },
    async after({ queue, idle }) {
      const ran = [];
      for (const priority of [1, undefined, 2]) await queue.enqueue(priority ?? 'none', { priority });
      void queue.work(({ value }) => ran.push(value));
      await idle();
      return { ran };
    },
    differences: {
      'Higher numbers run first, and jobs without a priority run last.': {
        ran: [
          ['none', 1, 2],
          [2, 1, 'none'],
        ],
      },
    },
  },

  'priority: 100': {
    async before({ queue, name, Worker, idle }) {
      const ran = [];
      for (const [level, priority] of Object.entries({ low: 100, ordinary: 50, urgent: 1 }))
        await queue.add('job', level, { priority });
      new Worker(name, async (job) => ran.push(job.data));
      await idle();
      return { ran: [...ran], unmapped: (await queue.add('job', 1, { priority: 100 })).priority };
    },
    async after({ queue, idle }) {
      const ran = [];
      for (const [level, priority] of Object.entries({ low: 0, ordinary: 5, urgent: 9 }))
        await queue.enqueue(level, { priority });
      void queue.work(({ value }) => ran.push(value));
      await idle();
      return { ran, unmapped: await outcomeOf(() => queue.enqueue(1, { priority: 100 })) };
    },
    same: { ran: ['urgent', 'ordinary', 'low'] },
    differences: { 'A priority outside 0 to 9 is a `RangeError`.': { unmapped: [100, 'RangeError'] } },
  },
};
