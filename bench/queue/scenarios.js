// The queue scenarios and Conclave's goals for them. Each `task` is run by bench/queue/worker.js.

/** Workload sizes: `tiny` for testing the benchmark, `short` for a quick run, and `full` for the manual. */
export const sizes = {
  tiny: { rounds: 1, forMs: 100, processes: 2, backlogs: [20], warmUp: 0 },
  short: { rounds: 3, forMs: 300, processes: 4, backlogs: [100, 10_000, 100_000], warmUp: 500 },
  full: { rounds: 5, forMs: 700, processes: 4, backlogs: [100, 10_000, 100_000], warmUp: 1_000 },
};

/** The concurrency or batch size in the scenarios that handle many jobs at a time. */
const many = 50;
const unbatched = { conclave: {}, bullmq: {}, 'pg-boss': {}, 'graphile-worker': {} };
const batched = { 'pg-boss-batched': { isBatched: true }, 'graphile-worker-batched': { isBatched: true } };

/**
 * Returns the scenarios in order of increasing backlog, because the queue is never drained. The enqueue
 * scenarios run last, with the largest backlog.
 *
 * @param {typeof sizes.full} size
 * @returns {import('../comparison/scenarios.js').Scenario[]}
 */
export function scenarios({ forMs, processes, backlogs, warmUp }) {
  const worked = (workers, waiting) => {
    const jobs = `${waiting.toLocaleString('en')} waiting, ${workers} ${workers === 1 ? 'worker' : 'workers'}`;
    const task = { use: 'work', waiting, forMs, warmUp };
    const isOne = workers === 1;
    const besideOthers = isOne ? {} : { 'pg-boss': 1, bullmq: 0.5 };
    const shortest = `one-1-${backlogs[0]}`;
    return [
      {
        name: `many-${workers}-${waiting}`,
        title: `${jobs}, concurrency ${many}`,
        task: { ...task, atATime: many, perCall: many },
        processes: workers,
        peers: { ...unbatched, ...batched },
        goals: isOne ? { requests: 0.3 } : besideOthers,
      },
      {
        name: `one-${workers}-${waiting}`,
        title: `${jobs}, concurrency 1`,
        task: { ...task, atATime: 1, perCall: 1 },
        processes: workers,
        peers: unbatched,
        // Four requests per job, plus an occasional second read for the next jobs. A large backlog may add at
        // most 30% to the time per job.
        goals: isOne
          ? { requests: 4.2, ...(waiting > backlogs[0] && { [shortest]: 1 / 1.3 }) }
          : besideOthers,
      },
    ];
  };
  const put = (name, title, atATime, perCall) => ({
    name,
    title,
    task: { use: 'put', atATime, perCall, waiting: backlogs.at(-1), forMs, warmUp },
    peers: unbatched,
    goals: {},
  });
  return [
    ...backlogs.flatMap((waiting) => [1, processes].flatMap((workers) => worked(workers, waiting))),
    put('put-one', 'Enqueue, sequential', 1, 1),
    put('put-many', `Enqueue, concurrency ${many}`, many, 1),
    put('put-batches', `Enqueue, batches of ${many}`, 1, many),
  ];
}
