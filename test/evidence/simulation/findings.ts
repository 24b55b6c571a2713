import type { Violation } from '../history/record.js';
import type { Trial } from './trial.js';

/** One kind of violation. */
export interface Finding {
  readonly rule: string;
  /** Its description in the first trial that shows it. */
  readonly what: string;
  /** The number of seeds that show it. */
  seeds: number;
  readonly workloads: string[];
  /** The first few trials that show it. */
  readonly examples: [Trial, ...Trial[]];
}

const maxExamples = 3;
/** Bounds memory if descriptions vary in a way that `kindOf` does not remove. */
export const maxKinds = 200;

/** Counts failed seeds by kind of violation. A seed counts once for each kind that it shows. */
export class Findings {
  readonly #byKind = new Map<string, Finding>();

  /** The findings in the order of their discovery. */
  get all(): Finding[] {
    return [...this.#byKind.values()];
  }

  /** @returns the kinds that no earlier trial showed */
  add(trial: Trial, violations: readonly Violation[]): Finding[] {
    const counted = new Set<string>();
    const discovered: Finding[] = [];
    for (const violation of violations) {
      const { rule, what } = this.#headlineOf(violation);
      const kind = kindOf({ rule, what });
      if (counted.has(kind)) continue;
      counted.add(kind);
      const known = this.#byKind.get(kind);
      if (known) {
        known.seeds++;
        if (!known.workloads.includes(trial.workload)) known.workloads.push(trial.workload);
        if (known.examples.length < maxExamples) known.examples.push(trial);
      } else {
        const finding: Finding = { rule, what, seeds: 1, workloads: [trial.workload], examples: [trial] };
        this.#byKind.set(kind, finding);
        discovered.push(finding);
      }
    }
    return discovered;
  }

  #headlineOf({ rule, what: text }: Violation): Violation {
    const [what = ''] = text.split('\n');
    const hasRoom = this.#byKind.size < maxKinds || this.#byKind.has(kindOf({ rule, what }));
    return { rule, what: hasRoom ? what : 'further kinds, which are not counted separately' };
  }
}

/** Removes ids, revisions and facts, which vary between occurrences. */
function kindOf({ rule, what }: Violation): string {
  return `${rule} ${what.replace(/\{.*|; its keys.*|\(\w+ -> .*?\)|\S*\d\S*/g, '')}`;
}
