import { fail, hourMs, sleep, until } from '../steps.js';

export const flows = {
  'flowProducer.add({ children })': {
    async before({ queueEvents, flowProducer, name, Worker }) {
      const node = { name: 'job', queueName: name };
      const { job } = await flowProducer.add({
        ...node,
        children: [{ ...node, data: 7, opts: { removeOnComplete: true } }],
      });
      const read = async () => Object.values(await job.getChildrenValues())[0];
      new Worker(name, async ({ id, data }) => (id === job.id ? read() : data));
      return { result: await job.waitUntilFinished(queueEvents), afterRemoval: await read() };
    },
    async after({ conclave, name }) {
      const queue = conclave.queue(name, { keepMs: 3_000 });
      await queue.enqueueFlow([
        { id: 'parent', value: null, after: ['child'] },
        { id: 'child', value: 7 },
      ]);
      const read = async () => (await queue.get('child'))?.result;
      await queue.work(({ id, value }) => (id === 'parent' ? read() : value), { untilEmpty: true });
      const { result } = await queue.waitFor('parent');
      await until(async () => !(await queue.get('child')));
      return { result, afterRemoval: await read() };
    },
    same: { result: 7 },
    differences: { 'After the flow, results expire with `keepMs`': { afterRemoval: [7, undefined] } },
  },

  'opts: { jobId, removeOnComplete: true }': {
    async before({ flowProducer, name, Worker, idle }) {
      const ran = [];
      new Worker(name, async ({ id }) => ran.push(id));
      const node = (jobId) => ({ name: 'job', queueName: name, opts: { jobId, removeOnComplete: true } });
      const run = async () => {
        await flowProducer.add({ ...node('parent'), children: [node('child')] }).then(idle);
        return ran.splice(0).join();
      };
      return { first: await run(), byQueue: await run(), byJob: await run() };
    },
    async after({ conclave, name }) {
      const queue = conclave.queue(name, { reuseId: true });
      const run = async (options) => {
        const ran = [];
        await queue.enqueueFlow([
          { id: 'parent', value: 1, after: ['child'], ...options },
          { id: 'child', value: 1, ...options },
        ]);
        await queue.work(({ id }) => ran.push(id), { untilEmpty: true });
        return ran.join();
      };
      return { first: await run(), byQueue: await run(), byJob: await run({ reuseId: true }) };
    },
    same: { first: 'child,parent', byJob: 'child,parent' },
    differences: { 'Flows ignore the queue option': { byQueue: ['child,parent', ''] } },
  },

  'opts: { delay }': {
    async before({ queueEvents, flowProducer, name, Worker }) {
      const node = { name: 'job', queueName: name };
      let due;
      queueEvents.on('delayed', ({ delay }) => (due = delay));
      await flowProducer.add({ ...node, opts: { delay: hourMs }, children: [node] });
      await sleep(100);
      const start = Date.now();
      new Worker(name, async () => {});
      await until(() => due);
      return { countsFromEnqueue: due < start + hourMs };
    },
    async after({ queue }) {
      await queue.enqueueFlow([
        { id: 'parent', value: 1, after: ['child'], delayMs: hourMs },
        { id: 'child', value: 1 },
      ]);
      await sleep(100);
      const start = Date.now();
      void queue.work(() => {});
      await until(async () => (await queue.get('parent')).state === 'delayed');
      return { countsFromEnqueue: (await queue.get('parent')).runAt < start + hourMs };
    },
    differences: { 'It counts from the enqueue': { countsFromEnqueue: [false, true] } },
  },

  failParentOnFailure: {
    async before({ queue, flowProducer, name, Worker, idle }) {
      const policies = {
        hold: {},
        fail: { failParentOnFailure: true },
        run: { ignoreDependencyOnFailure: true },
      };
      const ran = [];
      for (const [policy, opts] of Object.entries(policies))
        await flowProducer.add({
          name: policy,
          queueName: name,
          children: [{ name: 'child', queueName: name, opts }],
        });
      new Worker(name, async (job) => (job.name === 'child' ? fail() : ran.push(job.name)));
      await idle();
      return { ran, dead: await queue.getFailedCount(), held: await queue.getWaitingChildrenCount() };
    },
    async after({ queue }) {
      const policies = { hold: {}, fail: { dependentsIfFailed: 'fail' }, run: { dependentsIfFailed: 'run' } };
      const ran = [];
      for (const [id, options] of Object.entries(policies))
        await queue.enqueueFlow([
          { id, value: id, after: [`${id}/child`] },
          { id: `${id}/child`, value: 'child', attempts: 1, ...options },
        ]);
      void queue.work(({ value }) => (value === 'child' ? fail() : ran.push(value)));
      await Promise.all([queue.waitFor('fail'), queue.waitFor('run')]);
      const { dead, held } = await queue.inspect();
      return { ran, dead, held };
    },
    same: { ran: ['run'], dead: 4, held: 1 },
  },

  'queue.upsertJobScheduler(id, { pattern, tz })': {
    async before({ queue }) {
      const utcHourOf = async (id, tz) => {
        await queue.upsertJobScheduler(id, { pattern: '0 12 * * *', tz });
        return new Date((await queue.getJobScheduler(id)).next).getUTCHours();
      };
      return { set: await utcHourOf('a', 'Asia/Dubai'), unset: await utcHourOf('b') };
    },
    async after({ queue }) {
      const utcHourOf = async (id, timeZone) =>
        (await queue.schedule(id, { cron: '0 12 * * *', timeZone })).next.getUTCHours();
      return { set: await utcHourOf('a', 'Asia/Dubai'), unset: await utcHourOf('b') };
    },
    same: { set: 8 },
    differences: { 'The default time zone is UTC': { unset: [3, 12] } },
  },

  'queue.upsertJobScheduler(id, { every })': {
    async before({ queue, name, Worker }) {
      const { id } = await queue.upsertJobScheduler('hourly', { every: hourMs });
      let running;
      let isDone = false;
      new Worker(name, (job) => {
        running ??= job.id;
        return until(() => isDone);
      });
      await until(() => running);
      await queue.upsertJobScheduler('often', { every: 1_000 });
      await sleep(3_500);
      const waiting = (await queue.getJobs(['waiting', 'delayed'])).filter(
        (job) => job.name === 'often',
      ).length;
      isDone = true;
      return { startsNow: running === id, pilesUp: waiting > 1, waiting };
    },
    async after({ queue }) {
      const { next } = await queue.schedule('hourly', { everyMs: hourMs });
      let isDone = false;
      await queue.enqueue('long');
      void queue.work(() => until(() => isDone));
      for (const [id, options] of Object.entries({ skipping: { overlap: 'skip' }, plain: {} }))
        await queue.schedule(id, { everyMs: 1_000 }, id, options);
      const count = async (id) =>
        (await queue.jobs({ state: 'ready' })).jobs.filter(({ value }) => value === id).length;
      await until(async () => (await count('plain')) >= 3);
      const [plain, waiting] = [await count('plain'), await count('skipping')];
      isDone = true;
      return { startsNow: next <= Date.now(), pilesUp: plain > 1, waiting };
    },
    same: { waiting: 1 },
    differences: {
      'The first job runs after one interval': { startsNow: [true, false] },
      'The jobs of any schedule pile up while workers are busy': { pilesUp: [false, true] },
    },
  },
};
