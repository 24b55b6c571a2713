import type { Edit } from './edit.js';

/** A deliberate bug in the library. The simulation must find it, or a test if it needs too many seeds. */
export type Mutant = Bug & ({ readonly simulation: Simulation } | { readonly test: Test });

interface Bug extends Edit {
  readonly name: string;
  /** A second edit, for cases where either of two guards prevents the bug. */
  readonly also?: Edit;
}

/** A test of the project `unit`. */
export interface Test {
  readonly file: string;
  /** A part of its title. */
  readonly title: string;
}

/** The runs in which to search for a seed that kills a mutant. */
export interface Simulation {
  readonly workload: string;
  readonly size: 'micro' | 'full';
  /** The invariant that must be violated. A violation of any other invariant indicates a different bug. */
  readonly rule: string;
  /** A part of the violation's description, which selects one of several checks of the rule. */
  readonly what?: string;
  /** Widens the search for a mutant that few seeds kill. Allow ten times the seeds that it needs on average. */
  readonly maxSeeds?: number;
}

export function editsOf({ file, find, replace, also }: Mutant): readonly Edit[] {
  return also ? [{ file, find, replace }, also] : [{ file, find, replace }];
}
