// Measures what holding many locks in one process costs etcd under a role, relative to root.
import { connect } from 'conclave';
import { formatMedian, formatNumber, median } from '../comparison/statistics.js';
import { optionsFor } from '../peers/conclave-adapter.js';

const concurrency = 100;

/**
 * @param {{ heldLocks: number[], heldRounds: number }} size
 * @returns {import('../comparison/stress-tests.js').StressTest[]}
 */
export function stressTests({ heldLocks, heldRounds }) {
  return heldLocks.map((locks) => ({
    name: `held-${locks}`,
    async measure({ etcd }) {
      const title = `One process acquires and holds ${locks.toLocaleString('en')} locks`;
      const [asRoot, underRole] = [[], []];
      for (let round = 0; round < heldRounds; round++) {
        asRoot.push(await serverCpuMs(etcd, etcd.rootLogin, locks));
        underRole.push(await serverCpuMs(etcd, etcd.login, locks));
      }
      const [rootMs, roleMs] = [asRoot, underRole].map(median);
      const factor = roleMs.value / rootMs.value;
      return {
        title,
        figures: `etcd CPU time ${formatMedian(roleMs)} ms under a role, ${formatMedian(rootMs)} ms as root (× ${formatNumber(factor)})`,
        goals: [{ title: `${title}: etcd CPU time relative to root`, value: factor, atMost: 3 }],
      };
    },
  }));
}

async function serverCpuMs(etcd, login, locks) {
  const conclave = await connect(optionsFor(etcd.address, login));
  try {
    await (await conclave.mutex('warm-up').acquire()).release(); // Checking the password costs CPU time too.
    const before = etcd.cpuMs();
    for (let first = 0; first < locks; first += concurrency) {
      const length = Math.min(concurrency, locks - first);
      await Promise.all(Array.from({ length }, (_, i) => conclave.mutex(`held/${first + i}`).acquire()));
    }
    return etcd.cpuMs() - before;
  } finally {
    await conclave.close();
  }
}
