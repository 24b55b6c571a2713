import { type Probe, probes } from '../base/probes.js';
import type { Fault } from './call-faults.js';
import type { Peer } from './peer.js';

export interface ProbeHookOptions {
  /**
   * Restricts the hook to this peer.
   *
   * @default all peers
   */
  readonly peer: Peer | undefined;
  readonly callback: (peer: Peer) => void;
}

/** The callbacks that a test has attached to the library's probe points. */
export class ProbeHooks {
  readonly #hooks = new Set<(peer: Peer, passed: Probe) => void>();

  add(name: Probe, { peer: only, callback }: ProbeHookOptions): Fault {
    let hasFired = false;
    const hook = (peer: Peer, passed: Probe): void => {
      if (passed !== name || (only !== undefined && peer !== only)) return;
      hasFired = true;
      callback(peer);
    };
    this.#hooks.add(hook);
    return {
      get hasFired() {
        return hasFired;
      },
      cancel: () => this.#hooks.delete(hook),
    };
  }

  pass(peer: Peer, probe: Probe): void {
    for (const hook of this.#hooks) hook(peer, probe);
  }

  clear(): void {
    this.#hooks.clear();
  }
}

/**
 * Validates a probe name at run time. A callback on a misspelled probe would never run, and the test would
 * pass.
 *
 * @throws TypeError if the probe does not exist
 */
export function checkProbe(name: string): void {
  const known: readonly string[] = probes;
  if (!known.includes(name))
    throw new TypeError(`unknown probe ${name}; expected one of ${probes.join(', ')}`);
}
