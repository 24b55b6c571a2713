// Queue measurements that do not compare peers: the cost of a large backlog and of `keepRecent`, and the speed of the disk.
import { closeSync, fdatasyncSync, mkdtempSync, openSync, rmSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { goalsOf } from '../comparison/goals.js';
import { formatNumber, median } from '../comparison/statistics.js';
import { compare } from '../comparison/rounds.js';
import { diskFolder } from '../comparison/server.js';
import { baseTask } from './scenarios.js';

const megabytes = (bytes) => `${formatNumber(bytes / 1e6)} MB`;

/**
 * @param {typeof import('./scenarios.js').sizes.full} size
 * @returns {import('../comparison/stress-tests.js').StressTest[]}
 */
export function stressTests(size) {
  const [few, backlog] = [size.few, size.backlog].map((count) => count.toLocaleString('en'));
  const short = baseTask(size, 'short backlog');
  // Reuses the queue of the scenario with that name, which takes long to fill.
  const long = { ...baseTask(size, 'backlog'), waiting: size.backlog };
  return [
    {
      name: 'backlog-cost',
      async measure({ drivers: { conclave } }) {
        const title = `Throughput with ${backlog} jobs waiting, in alternation with ${few}`;
        const scenario = { name: 'backlog-cost', task: {}, peers: { short, long } };
        const { results } = await compare(scenario, { short: conclave, long: conclave }, size.rounds);
        const value = results.long.rate.value / results.short.rate.value;
        const figures = `${value.toFixed(2)} times the throughput with ${few}`;
        return { title, figures, goals: [{ title, value, atLeast: 0.8 }] };
      },
    },
    {
      name: 'memory',
      async measure({ drivers: { conclave } }) {
        const title = `Memory of a busy worker with ${few} and with ${backlog} jobs waiting`;
        const [a, b] = [await conclave.measureMemory(short), await conclave.measureMemory(long)];
        const both = (key) => `${megabytes(a[key])} and ${megabytes(b[key])}`;
        return {
          title,
          figures: `${both('heapUsed')} of heap after garbage collection; ${both('rss')} resident`,
          goals: [{ title: `${title}: ratio of heap sizes`, value: b.heapUsed / a.heapUsed, atMost: 1.2 }],
        };
      },
    },
    keepRecentCost(size, 'keep-recent', { method: 'work' }),
    keepRecentCost(size, 'keep-recent-batches', { method: 'workBatches', isBatched: true }),
    fsync,
  ];
}

/** @returns {import('../comparison/stress-tests.js').StressTest} */
function keepRecentCost(size, name, { method, isBatched }) {
  const kept = [100, 10_000];
  // At 10,000, a worker trims after every 5,000 jobs. A shorter round would leave that to the untimed `close`.
  const task = { ...baseTask(size, name), durationMs: 4 * size.durationMs, isBatched };
  const variants = [0, ...kept].map((keepRecent) => ({
    keepRecent,
    queue: `${name} ${keepRecent}`,
    title: `\`keepRecent: ${keepRecent}\``,
  }));
  const peers = Object.fromEntries(variants.map((each) => [each.keepRecent, each]));
  const scenario = {
    name,
    title: `Throughput of \`${method}\``,
    task,
    peers,
    goals: kept.map((of) => ({ of, over: 0, atLeast: 0.7 })),
  };
  return {
    name,
    async measure({ drivers: { conclave } }) {
      // Fills the longest list, so that every round trims.
      const longest = { ...task, ...variants.at(-1) };
      for (let jobs = 0; jobs < Math.min(1.5 * longest.keepRecent, size.backlog);)
        jobs += ((await conclave.measure(longest)).rate * task.durationMs) / 1_000;
      const drivers = Object.fromEntries(variants.map(({ keepRecent }) => [keepRecent, conclave]));
      const goals = goalsOf(await compare(scenario, drivers, size.rounds), peers);
      return {
        title: `${scenario.title} with a \`keepRecent\` of 100 and of 10,000, in alternation with 0`,
        figures: `${goals.map(({ value }) => value.toFixed(2)).join(' and ')} times the throughput without records`,
        goals,
      };
    },
  };
}

/** @type {import('../comparison/stress-tests.js').StressTest} */
export const fsync = {
  name: 'fsync',
  measure: async () => ({
    title: 'Appending 4 kB to a file on the disk, with `fdatasync`',
    figures: `${formatNumber(syncMs())} ms`,
    goals: [],
  }),
};

function syncMs() {
  const folder = mkdtempSync(join(diskFolder, 'conclave-bench-'));
  const file = openSync(join(folder, 'log'), 'a');
  const append = () => {
    const startedAt = performance.now();
    writeSync(file, Buffer.alloc(4_096, 1));
    fdatasyncSync(file);
    return performance.now() - startedAt;
  };
  try {
    return median(Array.from({ length: 51 }, append)).value;
  } finally {
    closeSync(file);
    rmSync(folder, { recursive: true });
  }
}
