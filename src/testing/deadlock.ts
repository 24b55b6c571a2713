import type { Peer } from './peer.js';
import type { Trace } from './trace.js';
import type { VirtualClock } from './virtual-clock.js';

const latestLines = 10;

/** Describes the most likely mistake, which the rest of the message would not reveal. */
const hint =
  'The world cannot detect waits for real I/O or setTimeout. Use a fake or world.sleep, or await them outside of run.';

/**
 * Thrown when `world.run` cannot settle a promise, because the time limit was reached or no timers are left.
 */
export class DeadlockError extends Error {
  override readonly name = 'DeadlockError';

  /** @internal */
  constructor(clock: VirtualClock, peers: readonly Peer[], trace: Trace, limitMs: number) {
    const reason =
      clock.nextAt === undefined
        ? 'the promise can never settle because no timers are pending'
        : `the promise did not settle within the limit of ${limitMs} ms`;
    const states = peers.map((peer) => `  ${peer.describe()}`);
    const latest = trace.tail.slice(-latestLines).map((line) => `  ${line}`);
    const when = `virtual time is ${Math.round(clock.now())} ms`;
    super([`${reason}; ${when}`, hint, ...states, 'Recent traffic:', ...latest].join('\n'));
  }
}
