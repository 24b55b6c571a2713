/** A change to the source: `find` must occur exactly once in `file`. */
export interface Edit {
  readonly file: string;
  readonly find: string;
  readonly replace: string;
}

/** A deliberate bug in the library. It is killed by a test, a simulation seed, or both. */
export interface Mutant extends Edit {
  readonly name: string;
  /** A second edit, for cases where either of two guards prevents the bug. */
  readonly also?: Edit;
  /** The id of the test that must fail: `lock-3` is the test whose title ends in `#lock-3`. */
  readonly test?: string;
  readonly simulation?: KillingSeed;
}

export interface KillingSeed {
  readonly workload: string;
  readonly size: 'micro' | 'full';
  /** Changing the faults or a workload changes what a seed does: `npm run simulate -- --hunt '' --write` finds new seeds. */
  readonly seed: number;
  /** The invariant that must be violated. A violation of any other invariant indicates a different bug. */
  readonly rule: string;
}

export type TestedMutant = Mutant & Required<Pick<Mutant, 'test'>>;
export type SimulatedMutant = Mutant & Required<Pick<Mutant, 'simulation'>>;

export function editsOf({ file, find, replace, also }: Mutant): readonly Edit[] {
  return also ? [{ file, find, replace }, also] : [{ file, find, replace }];
}

/** @throws Error unless the pattern occurs exactly once */
export function applyEdit(text: string, { file, find, replace }: Edit): string {
  const count = text.split(find).length - 1;
  if (count !== 1) throw new Error(`the pattern occurs ${count} times in ${file}, expected once: ${find}`);
  return text.replace(find, () => replace);
}
