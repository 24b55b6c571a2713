import { setTimeout as delay } from 'node:timers/promises';
import { inspect } from 'node:util';
import { nameOf } from '../../../support/rig/etcd-version.js';
import type { Violation } from '../../history/record.js';
import { lacks } from '../rig/tools.js';
import { chaosVersion } from '../rig/version.js';
import { scenarios } from './list.js';
import { type Scenario, ScenarioReport } from './scenario.js';

export interface ScenariosOptions {
  readonly suite: Scenario['suite'];
  readonly size: keyof Scenario['repetitions'];
  /** The numbers of the scenarios to run. @default all scenarios of the suite */
  readonly only?: readonly number[];
  /** @default derived from the current time */
  readonly seed?: number;
}

/**
 * Timeouts that keep a hung scenario from blocking the others. They far exceed every scenario, including the
 * 40-minute soak test.
 */
const limitMinutes = { standard: { tenth: 10, full: 30 }, long: { tenth: 15, full: 90 } } as const;

/** The result of a scenario. */
export interface ScenarioResult {
  /** The scenario's number and title. */
  readonly name: string;
  /** Also true if the scenario was skipped. */
  readonly passed: boolean;
  readonly repetitions: number;
  readonly figures: Readonly<Record<string, number | string>>;
  readonly violations: readonly Violation[];
  readonly seconds: number;
  /** The reason for skipping the scenario. */
  readonly skipped?: string;
}

/** Runs the scenarios sequentially, and prints each result. */
export async function runScenarios(options: ScenariosOptions): Promise<ScenarioResult[]> {
  const { suite, size, only, seed = Date.now() % 1_000_000 } = options;
  const chosen = scenarios.filter((each) => each.suite === suite && (only?.includes(each.number) ?? true));
  console.log(`${chosen.length} scenarios of suite ${suite} on ${nameOf(chaosVersion)}, seed ${seed}`);
  const results: ScenarioResult[] = [];
  for (const scenario of chosen) {
    const result = await runScenario(scenario, size, seed);
    print(result);
    results.push(result);
  }
  const failed = results.filter(({ passed }) => !passed).length;
  const skipped = results.filter((each) => each.skipped !== undefined).length;
  const seconds = Math.round(results.reduce((sum, each) => sum + each.seconds, 0));
  console.log(`${results.length} scenarios in ${seconds} s: ${failed} failed, ${skipped} skipped`);
  return results;
}

async function runScenario(
  scenario: Scenario,
  size: ScenariosOptions['size'],
  seed: number,
): Promise<ScenarioResult> {
  const { number, title, suite, needs } = scenario;
  const repetitions = scenario.repetitions[size];
  const name = `${number}. ${title}`;
  const report = new ScenarioReport(`scenario ${number}${suite === 'long' ? ' (long)' : ''}`, seed);
  const { figures, violations } = report;
  const skipReason = lacks('etcd') ?? needs.map(lacks).find((reason) => reason !== undefined);
  if (skipReason !== undefined)
    return { name, passed: true, repetitions: 0, figures, violations, seconds: 0, skipped: skipReason };
  const startedAt = performance.now();
  try {
    await endsWithin(limitMinutes[suite][size], scenario.run(report, repetitions));
  } catch (error) {
    report.expect(false, inspect(error));
  }
  const seconds = Math.round((performance.now() - startedAt) / 100) / 10;
  return { name, passed: violations.length === 0, repetitions, figures, violations, seconds };
}

/** Rejects on timeout. The work is not canceled, so it keeps hanging until this process exits. */
async function endsWithin(minutes: number, work: Promise<void>): Promise<void> {
  const limit = delay(60_000 * minutes, 'late' as const, { ref: false });
  if ((await Promise.race([work, limit])) === 'late') throw new Error(`timed out after ${minutes} minutes`);
}

function print({ name, passed, repetitions, figures, violations, seconds, skipped }: ScenarioResult): void {
  if (skipped !== undefined) {
    console.log(`SKIPPED ${name}: ${skipped}`);
    return;
  }
  console.log(`${passed ? 'ok' : 'FAILED'} ${name}; ${repetitions} repetitions, ${seconds} s`);
  for (const [what, value] of Object.entries(figures)) console.log(`    ${what}: ${value}`);
  for (const { rule, what } of violations.slice(0, 20)) console.log(`    VIOLATION ${rule}: ${what}`);
  if (violations.length > 20) console.log(`    and ${violations.length - 20} more`);
}
