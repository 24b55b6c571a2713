// Scenarios that do not measure throughput: a heavily used lock, very many waiters, and a waiter with a short
// timeout.
import { execFile } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { promisify } from 'node:util';
import { shareOfTheImpatient } from './timeout-fairness.js';
import { growth } from './history-growth.js';
import { inShort } from './statistics.js';

const waiting = fileURLToPath(new URL('waiters-worker.js', import.meta.url));

/**
 * @typedef {object} Extreme
 * @property {string} name for `--only`
 * @property {(field: import('./testbed.js').Field) => Promise<{ what: string, figures: string, goals: import('./goals.js').Goal[] }>} measure
 */

/** @param {typeof import('./scenarios.js').sizes.full} size @returns {Extreme[]} */
export function extremes({ uses, waiters, idleMs }) {
  const count = (number) => number.toLocaleString('en');
  return [
    ...[1, waiters].map((locks) => ({
      name: locks === 1 ? 'waiters' : 'waiters-apart',
      async measure({ etcd }) {
        const what = `${count(waiters)} tasks in one process wait for ${locks === 1 ? 'the same lock' : 'separate locks'}`;
        const args = ['--expose-gc', waiting, etcd.address, waiters, locks, idleMs].map(String);
        const { stdout } = await promisify(execFile)(process.execPath, args);
        const { granted, blockMs, bytesEach, idleCpu } = JSON.parse(stdout);
        if (granted > 0) throw new Error(`${granted} tasks acquired a lock that another session holds`);
        return {
          what,
          figures: `${inShort(bytesEach / 1_000)} kB per task; event loop blocked for at most ${inShort(blockMs)} ms; ${inShort(100 * idleCpu)} % of a core while idle`,
          goals: [
            { what: `${what}: bytes per task`, value: bytesEach, atMost: 3_000 },
            { what: `${what}: longest event loop block in ms`, value: blockMs, atMost: 50 },
            { what: `${what}: fraction of a core`, value: idleCpu, atMost: 0.05 },
          ],
        };
      },
    })),
    {
      name: 'impatient',
      async measure() {
        const what =
          'A service with a 1.5 s wait timeout competes with three clients that always want the lock';
        const share = await shareOfTheImpatient();
        const figures = `${inShort(100 * share)} % of its fair share`;
        return { what, figures, goals: [{ what: `${what}: share`, value: share, atLeast: 0.9 }] };
      },
    },
    {
      name: 'long-use',
      async measure() {
        const what = `etcd CPU time per lock after ${count(uses)} acquisitions without compaction`;
        const factor = await growth(uses);
        const figures = factor === undefined ? 'not measured' : `${factor.toFixed(2)} times the initial cost`;
        return { what, figures, goals: [{ what, value: factor, atMost: 1.2 }] };
      },
    },
  ];
}
