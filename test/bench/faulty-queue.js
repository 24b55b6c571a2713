// A benchmark peer whose queue misbehaves from the second call of `work` on. Its address selects the fault.
import { setTimeout as delay } from 'node:timers/promises';

export function open(fault) {
  const jobs = [];
  let times = 0;
  return {
    put: (job) => jobs.push(job),
    putAll: (some) => jobs.push(...some),
    work(handle) {
      const isCareless = ++times > 1;
      if (isCareless && fault === 'loses a job') jobs.pop();
      if (isCareless && fault === 'crashes') process.exit(3);
      if (isCareless && fault === 'hangs') return delay(60_000);
      let isOver = false;
      const work = async () => {
        for (; !isOver; await delay(1)) {
          const job = jobs.shift();
          await handle(job);
          if (isCareless && fault === 'gives one out twice') await handle(job);
        }
      };
      const working = work();
      return async () => {
        isOver = true;
        await working;
      };
    },
    unfinished: () => jobs.length,
    close() {},
  };
}
