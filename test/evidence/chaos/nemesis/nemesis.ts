import type { Random } from '../../../../src/testing/random.js';
import type { Undo } from '../rig/links.js';
import type { Need, Rig } from '../rig/rig.js';

/** The environment into which faults are injected. */
export interface FaultContext {
  readonly rig: Rig;
  /** Returns the slot of the client that holds the contended resource, if one is known. */
  holder?(): number | undefined | Promise<number | undefined>;
  /** Records an action of a fault that repeats. */
  record?(what: string): void;
  /**
   * Starts a replacement for a killed client.
   *
   * @default the slot stays empty
   */
  respawn?(client: number): Promise<void>;
}

/** A fault that can be injected and undone. Several faults may be active concurrently. */
export interface Nemesis {
  /** A unique name. */
  readonly name: string;
  /** The prerequisites of the fault. See `Rig.lacks`. */
  readonly needs: readonly Need[];
  /**
   * Injects the fault. Resolves with an undo function once the fault is active; that function resolves once
   * the fault is gone. A rejection leaves nothing to undo.
   *
   * @throws MissedError if the fault did not trigger in time
   * @param random the only source of randomness, so the same seed picks the same target if the run is in the
   *   same state
   */
  inject(context: FaultContext, random: Random): Promise<Undo>;
}

/** The target did not reach the probe point. No fault was injected, and no trigger remains armed. */
export class MissedError extends Error {
  override readonly name = 'MissedError';
}

/** Returns why this rig does not support the fault, or undefined if it does. */
export function skipReasonOf(nemesis: Nemesis, rig: Rig): string | undefined {
  return nemesis.needs.map((need) => rig.lacks(need)).find((reason) => reason !== undefined);
}
