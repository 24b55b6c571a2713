// A benchmark peer whose queue misbehaves from the second call of `work` on. Its address selects the fault.
import { setTimeout as delay } from 'node:timers/promises';

export function open(fault) {
  const jobs = [];
  let times = 0;
  return {
    enqueue: (job) => jobs.push(job),
    enqueueAll: (some) => jobs.push(...some),
    work(handle) {
      const isFaulty = ++times > 1;
      if (isFaulty && fault === 'loses a job') jobs.pop();
      if (isFaulty && fault === 'crashes') process.exit(3);
      if (isFaulty && fault === 'hangs') return delay(60_000);
      let isStopped = false;
      const work = async () => {
        for (; !isStopped; await delay(1)) {
          const job = jobs.shift();
          await handle(job);
          if (isFaulty && fault === 'delivers a job twice') await handle(job);
        }
      };
      const working = work();
      return async () => {
        isStopped = true;
        await working;
      };
    },
    unfinished: () => jobs.length,
    close() {},
  };
}
