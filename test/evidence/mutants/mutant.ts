import type { Edit } from './edit.js';

/** A deliberate bug in the library. It is killed by a test, the simulation, or both. */
export interface Mutant extends Edit {
  readonly name: string;
  /** A second edit, for cases where either of two guards prevents the bug. */
  readonly also?: Edit;
  /** The id of the test that must fail: `lock-6` is the test whose title ends in `#lock-6`. */
  readonly test?: string;
  readonly simulation?: Simulation;
}

/** The runs in which to search for a seed that kills a mutant. */
export interface Simulation {
  readonly workload: string;
  readonly size: 'micro' | 'full';
  /** The invariant that must be violated. A violation of any other invariant indicates a different bug. */
  readonly rule: string;
  /** Widens the search for a mutant that few seeds kill. Allow ten times the seeds that it needs on average. */
  readonly maxSeeds?: number;
}

export type TestedMutant = Mutant & Required<Pick<Mutant, 'test'>>;
export type SimulatedMutant = Mutant & Required<Pick<Mutant, 'simulation'>>;

export function editsOf({ file, find, replace, also }: Mutant): readonly Edit[] {
  return also ? [{ file, find, replace }, also] : [{ file, find, replace }];
}

export function isTested(mutant: Mutant): mutant is TestedMutant {
  return mutant.test !== undefined;
}

export function isSimulated(mutant: Mutant): mutant is SimulatedMutant {
  return mutant.simulation !== undefined;
}
