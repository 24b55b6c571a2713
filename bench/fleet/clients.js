// The process that runs all clients of a fleet in real time, on the commands of real.js.
import { setTimeout as delay } from 'node:timers/promises';
import { loadConclave } from '../comparison/builds.js';
import { serve } from '../comparison/serve.js';
import { optionsFor } from '../peers/conclave-adapter.js';
import { connectBullmq } from './bullmq.js';
import { figuresOf } from './figures.js';
import { Fleet } from './fleet.js';

let fleet;

await serve({
  warmUp({ shape, ...connection }) {
    fleet = new Fleet(environmentOf(connection), shape);
    return fleet.warmUp();
  },
  runToEnd: ({ shape, ...connection }) => new Fleet(environmentOf(connection), shape).runToEnd(),
  async measure(shape) {
    const [cpu, loop] = [process.cpuUsage(), performance.eventLoopUtilization()];
    const history = await fleet.measure();
    const { user, system } = process.cpuUsage(cpu);
    const loopPercent = 100 * performance.eventLoopUtilization(loop).utilization;
    const figures = figuresOf(shape, history);
    return { ...figures, clientCpuMs: (user + system) / 1_000 / figures.started, loopPercent };
  },
});
process.exit(); // The fleet is still running.

/** @returns {import('./fleet.js').Environment} */
function environmentOf({ peer, addresses, login }) {
  return {
    connect: (index) =>
      peer === 'bullmq'
        ? connectBullmq(addresses[index])
        : loadConclave(peer).connect(optionsFor(addresses[index], login)),
    now: () => performance.now(),
    sleep: (_, ms) => (ms < 0.5 ? Promise.resolve() : delay(ms)), // A timer takes at least 1 ms.
    advance: delay,
    run: (promise) => promise,
  };
}
