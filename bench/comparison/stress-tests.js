// Scenarios that do not measure throughput: a heavily used lock, very many waiters, and a waiter with a short
// timeout.
import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { shareWithTimeout } from './timeout-fairness.js';
import { growth } from './history-growth.js';
import { formatNumber } from './statistics.js';

const waiting = join(import.meta.dirname, 'waiters-worker.js');

/**
 * @typedef {object} StressTest
 * @property {string} name for `--only`
 * @property {(testbed: import('./testbed.js').Testbed) => Promise<{ title: string, figures: string, goals: import('./goals.js').Goal[] }>} measure
 */

/** @param {typeof import('./scenarios.js').sizes.full} size @returns {StressTest[]} */
export function stressTests({ uses, waiters, idleMs }) {
  const count = (number) => number.toLocaleString('en');
  return [
    ...[1, waiters].map((locks) => ({
      name: locks === 1 ? 'waiters' : 'waiters-separate',
      async measure({ etcd }) {
        const title = `${count(waiters)} tasks in one process wait for ${locks === 1 ? 'the same lock' : 'separate locks'}`;
        const args = ['--expose-gc', waiting, etcd.address, waiters, locks, idleMs].map(String);
        const { stdout } = await promisify(execFile)(process.execPath, args);
        const { granted, blockMs, bytesEach, idleCpu } = JSON.parse(stdout);
        if (granted > 0) throw new Error(`${granted} tasks acquired a lock that another session holds`);
        return {
          title,
          figures: `${formatNumber(bytesEach / 1_000)} kB per task; event loop blocked for at most ${formatNumber(blockMs)} ms; ${formatNumber(100 * idleCpu)} % of a core while idle`,
          goals: [
            { title: `${title}: bytes per task`, value: bytesEach, atMost: 3_000 },
            { title: `${title}: longest event loop block in ms`, value: blockMs, atMost: 50 },
            { title: `${title}: fraction of a core`, value: idleCpu, atMost: 0.05 },
          ],
        };
      },
    })),
    {
      name: 'timeout-fairness',
      async measure() {
        const title =
          'A service with a 1.5 s wait timeout competes with three clients that always want the lock';
        const share = await shareWithTimeout();
        const figures = `${formatNumber(100 * share)} % of its fair share`;
        return { title, figures, goals: [{ title: `${title}: share`, value: share, atLeast: 0.9 }] };
      },
    },
    {
      name: 'history-growth',
      async measure() {
        const title = `etcd CPU time per lock after ${count(uses)} acquisitions without compaction`;
        const factor = await growth(uses);
        const figures = factor === undefined ? 'not measured' : `${factor.toFixed(2)} times the initial cost`;
        return { title, figures, goals: [{ title, value: factor, atMost: 1.2 }] };
      },
    },
  ];
}
