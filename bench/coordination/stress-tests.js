// Measures how Conclave's cost grows with the number of candidates or parties in one process.
import { join } from 'node:path';
import { formatMedian, formatNumber } from '../comparison/statistics.js';
import { compare } from '../comparison/rounds.js';
import { Driver } from '../comparison/driver.js';

const worker = join(import.meta.dirname, 'scaling-worker.js');
/** The description of each workload of scaling-worker.js. */
const workloads = {
  candidates: 'candidates with equal priorities',
  priority: 'candidates, and a late candidate with a higher priority',
  parties: 'parties in a barrier round',
};

/**
 * @param {typeof import('./scenarios.js').sizes.full} size
 * @returns {import('../comparison/stress-tests.js').StressTest[]}
 */
export function stressTests({ parties: [, few, many], growthRounds }) {
  return Object.entries(workloads).map(([name, description]) => ({
    name,
    async measure({ etcd, drivers }) {
      // The keep-alives of idle workers would count as bytes sent.
      await Promise.all(Object.values(drivers).map((driver) => driver.close()));
      const driver = new ScalingDriver(etcd);
      const scenario = { name, task: { name }, peers: { few: { count: few }, many: { count: many } } };
      const { results } = await compare(scenario, { few: driver, many: driver }, growthRounds);
      await driver.close();
      const title = `${few.toLocaleString('en')} and ${many.toLocaleString('en')} ${description}`;
      return summarize(title, results, { blocks: [...driver.blocksMs.values()], linear: many / few });
    },
  }));
}

function summarize(title, { few, many }, { blocks, linear }) {
  const growth = (key) => many[key].value / few[key].value;
  const both = (key, unit) =>
    `${formatMedian(few[key])} and ${formatMedian(many[key])} ${unit} (× ${formatNumber(growth(key))})`;
  return {
    title,
    figures: [
      `etcd sends ${both('sentKb', 'kB')}`,
      `client CPU time ${both('cpuMs', 'ms')}`,
      `event loop blocked for at most ${blocks.map(formatNumber).join(' and ')} ms`,
    ].join('; '),
    goals: [
      { title: `${title}: growth of bytes sent`, value: growth('sentKb'), atMost: 1.5 * linear },
      { title: `${title}: growth of client CPU time`, value: growth('cpuMs'), atMost: 1.5 * linear },
      { title: `${title}: longest event loop block in ms`, value: Math.max(...blocks), atMost: 100 },
    ],
  };
}

class ScalingDriver extends Driver {
  /** The longest event loop block of any round, including the warm-up, by the number of participants. */
  blocksMs = new Map();

  constructor(etcd) {
    super([process.execPath, worker, etcd.address], etcd, { isCurrent: true, timeoutMs: 60_000 });
  }

  async measure({ name, count }) {
    const sentBefore = await this.server.sentBytes();
    const { cpuMs, blockMs } = await this.request(0, { [name]: count });
    this.blocksMs.set(count, Math.max(blockMs, this.blocksMs.get(count) ?? 0));
    return { cpuMs, sentKb: ((await this.server.sentBytes()) - sentBefore) / 1_000 };
  }
}
