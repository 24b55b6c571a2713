// Measures how Conclave's cost grows with the number of candidates or parties in one process.
import { fileURLToPath } from 'node:url';
import { inShort } from '../comparison/statistics.js';
import { compare } from '../comparison/rounds.js';
import { Side } from '../comparison/driver.js';

const crowd = fileURLToPath(new URL('scaling-worker.js', import.meta.url));
/** The description of each workload of scaling-worker.js. */
const workloads = {
  candidates: 'candidates with equal priorities',
  priority: 'candidates, and a late candidate with a higher priority',
  parties: 'parties in a barrier round',
};

/**
 * @param {typeof import('./scenarios.js').sizes.full} size
 * @returns {import('../comparison/stress-tests.js').Extreme[]}
 */
export function extremes({ parties: [, few, many], growthRounds }) {
  return Object.entries(workloads).map(([name, description]) => ({
    name,
    async measure({ etcd, sides }) {
      // The keep-alives of idle workers would count as bytes sent.
      await Promise.all(Object.values(sides).map((side) => side.close()));
      const side = new CrowdSide(etcd);
      const scenario = { name, task: { name }, peers: { few: { count: few }, many: { count: many } } };
      const { results } = await compare(scenario, { few: side, many: side }, growthRounds);
      await side.close();
      const what = `${few.toLocaleString('en')} and ${many.toLocaleString('en')} ${description}`;
      return summarize(what, results, { blocks: [...side.blocksMs.values()], linear: many / few });
    },
  }));
}

function summarize(what, { few, many }, { blocks, linear }) {
  const growth = (key) => many[key].value / few[key].value;
  const both = (key, unit) =>
    `${inShort(few[key].value)} and ${inShort(many[key].value)} ${unit} (× ${inShort(growth(key))})`;
  return {
    what,
    figures: [
      `etcd sends ${both('sentKb', 'kB')}`,
      `client CPU time ${both('cpuMs', 'ms')}`,
      `event loop blocked for at most ${blocks.map(inShort).join(' and ')} ms`,
    ].join('; '),
    goals: [
      { what: `${what}: growth of bytes sent`, value: growth('sentKb'), atMost: 1.5 * linear },
      { what: `${what}: growth of client CPU time`, value: growth('cpuMs'), atMost: 1.5 * linear },
      { what: `${what}: longest event loop block in ms`, value: Math.max(...blocks), atMost: 100 },
    ],
  };
}

class CrowdSide extends Side {
  /** The longest event loop block of any round, including the warm-up, by the number of participants. */
  blocksMs = new Map();

  constructor(etcd) {
    super([process.execPath, crowd, etcd.address], etcd, { isCurrent: true, limitMs: 60_000 });
  }

  async measure({ name, count }) {
    const sentBefore = await this.server.sentBytes();
    const { cpuMs, blockMs } = await this.ask(0, { [name]: count });
    this.blocksMs.set(count, Math.max(blockMs, this.blocksMs.get(count) ?? 0));
    return { cpuMs, sentKb: ((await this.server.sentBytes()) - sentBefore) / 1_000 };
  }
}
