/** The row of docs/internals/evidence.md that adds up all searches since the last fix that a seed caused. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Regression } from '../simulation/corpus.js';
import { cpuHoursOf, noSeeds, sum, type Totals } from './search.js';

export interface Tally extends Totals {
  /** The result of `lastFixOf` when the seeds ran. */
  readonly lastFix: string;
  /** The commit of the latest search. */
  readonly commit: string;
}

/** The CPU hours are rounded, so a comment keeps the exact time. */
const row = /^\| (.+) \| ([\d,]+) \| [\d.]+ <!-- tally: (\d+) ms --> \| ([\d,]+) \| (.+) \|$/m;

export function readLastFix(root: string): string {
  const corpus = readFileSync(join(root, 'test/evidence/simulation/corpus.json'), 'utf8');
  return lastFixOf(JSON.parse(corpus) as readonly Regression[]);
}

/**
 * Names the last entry that changed the library or a guarantee. Unlike a commit hash, the name survives a rebase.
 * It includes the number of such entries, so it changes wherever a new one is inserted.
 */
export function lastFixOf(corpus: readonly Regression[]): string {
  const fixes = corpus.filter(({ bugOf }) => bugOf !== 'checker');
  const plan = fixes.at(-1)?.plan;
  return plan ? `No. ${fixes.length}: \`${plan.workload}\`, seed ${plan.seed}` : 'none';
}

export function tallyIn(page: string): Tally {
  const [, lastFix, seeds, cpuMs, failed, commit] = row.exec(page) ?? [];
  if (!lastFix || !seeds || !cpuMs || !failed || !commit)
    throw new Error('evidence.md has no valid row with "<!-- tally: N ms -->"; restore it from git');
  return { lastFix, seeds: parseCount(seeds), cpuMs: Number(cpuMs), failed: parseCount(failed), commit };
}

/** Adds a search to the tally of the page. A tally for another fix restarts from zero. */
export function withSearch(page: string, search: Tally): string {
  const earlier = tallyIn(page);
  const totals = sum(earlier.lastFix === search.lastFix ? earlier : noSeeds, search);
  const cells = [
    search.lastFix,
    totals.seeds.toLocaleString('en-US'),
    `${cpuHoursOf(totals)} <!-- tally: ${totals.cpuMs} ms -->`,
    totals.failed.toLocaleString('en-US'),
    search.commit,
  ];
  return page.replace(row, () => `| ${cells.join(' | ')} |`);
}

/** Restarts the tally from zero, unless it already counts from this fix. */
export function withFix(page: string, lastFix: string): string {
  return tallyIn(page).lastFix === lastFix ? page : withSearch(page, { ...noSeeds, lastFix, commit: 'none' });
}

function parseCount(text: string): number {
  return Number(text.replaceAll(',', ''));
}
