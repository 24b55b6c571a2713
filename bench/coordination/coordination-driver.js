// Measures the elections and barriers of one peer.
import { Driver } from '../comparison/driver.js';
import { checkWithLateParty, timeRounds } from './barriers.js';
import { timeCrashes, timeResignations } from './elections.js';

/** A worker process that takes longer than this to respond is considered hung. */
const responseTimeoutMs = 15_000;
/** The TTL of every session that does not crash. */
const sessionTtlMs = 60_000;
let names = 0;

export class CoordinationDriver extends Driver {
  /** The barrier workloads that have passed the check with a late party. */
  #checked = new Set();

  constructor(command, server, { timeoutMs = responseTimeoutMs, ...options } = {}) {
    super([...command, server.address], server, { timeoutMs, ...options });
  }

  /**
   * @param {{ use: 'resign' | 'crash' | 'barrier' }} task see elections.js and barriers.js for the rest
   * @returns {Promise<import('../comparison/driver.js').Figures>}
   * @throws if an election had two leaders, or a party passed a barrier early
   */
  async measure(task, processes = 1) {
    if (task.use === 'resign') return timeResignations(this, task, processes);
    if (task.use === 'crash') return timeCrashes(this, task);
    const workload = `${task.parties} in ${processes}`;
    if (this.#checked.has(workload)) return timeRounds(this, task, processes);
    // `compare` discards the figures of its first round, so the check can serve as the warm-up.
    await checkWithLateParty(this, task, processes);
    this.#checked.add(workload);
    return {};
  }

  /** Starts a worker process if necessary, and opens its sessions, so that neither is timed. */
  open(index, { participants = 1, ttlMs = sessionTtlMs } = {}) {
    return this.request(index, { open: { participants, ttlMs } });
  }

  /** Returns a name that no election or barrier has used. */
  newName() {
    return String(++names);
  }
}
