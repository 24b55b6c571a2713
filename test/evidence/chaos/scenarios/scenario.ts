import type { Violation } from '../../history/record.js';
import type { Tool } from '../rig/tools.js';

/** A fault scenario that the library must withstand on a real cluster. */
export interface Scenario {
  /** The number that identifies the scenario in reports and on the command line. */
  readonly number: number;
  readonly title: string;
  /** `verify` runs the standard suite with a tenth of the repetitions. `chaos:long` runs both in full. */
  readonly suite: 'standard' | 'long';
  /** The capabilities that the machine must provide. */
  readonly needs: readonly Tool[];
  readonly repetitions: { readonly full: number; readonly tenth: number };
  run(report: ScenarioReport, repetitions: number): Promise<void>;
}

/** Collects the figures and violations of a scenario. */
export class ScenarioReport {
  readonly seed: number;
  readonly figures: Record<string, number | string> = {};
  readonly violations: Violation[] = [];
  readonly #rule: string;

  constructor(rule: string, seed: number) {
    this.#rule = rule;
    this.seed = seed;
  }

  figure(name: string, value: number | string): void {
    this.figures[name] = typeof value === 'number' ? Math.round(value * 10) / 10 : value;
  }

  /** Records the distribution of durations, given in milliseconds. */
  spread(name: string, times: readonly number[]): void {
    const at = (share: number): string => `${Math.round(percentile(times, share))} ms`;
    // With fewer than 100 samples, p99 equals the maximum.
    const p99 = times.length < 100 ? '' : `p99 ${at(0.99)}, `;
    this.figures[name] = times.length === 0 ? 'none' : `p50 ${at(0.5)}, ${p99}max ${at(1)} (${times.length})`;
  }

  expect(holds: boolean, what: string): void {
    if (!holds) this.violations.push({ rule: this.#rule, what });
  }

  add(violations: readonly Violation[]): void {
    this.violations.push(...violations);
  }
}

/** Returns the nearest-rank percentile, or NaN if there are no samples. */
export function percentile(times: readonly number[], share: number): number {
  const sorted = [...times].sort((a, b) => a - b);
  return sorted[Math.max(1, Math.ceil(share * sorted.length)) - 1] ?? NaN;
}
