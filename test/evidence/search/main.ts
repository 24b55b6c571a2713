/**
 * `npm run search -- --minutes N` runs fresh seeds of all simulated workloads on all cores. It continues after
 * failures, and counts them by kind. Ctrl-C or a SIGTERM to its process group ends it early, with its summary.
 *
 * `--workload`, which may be repeated, `--first-seed` and `--processes` replace the defaults.
 *
 * A replaced child process loads the current build, so edit and rebuild in another checkout during a search.
 */
import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { orUsage } from '../../project/arguments.js';
import { root } from '../../project/program.js';
import type { Finding } from '../simulation/findings.js';
import { replayCommand } from '../simulation/trial.js';
import { type Options, optionsOf } from './options.js';
import { ProcessRunner } from './process-runner.js';
import { cpuHoursOf, search, type SearchResult } from './search.js';

const worker = join(import.meta.dirname, 'worker.ts');
/** The slowest trials take a few seconds. The rest allows for a busy machine. */
const trialLimitMs = 180_000;

const options = orUsage(() => optionsOf(process.argv.slice(2)));
const result = await runSearch(options);
report(options, result);
if (result.failed > 0) process.exitCode = 1;

async function runSearch({ minutes, workloads, firstSeed, processes }: Options): Promise<SearchResult> {
  console.log(
    `first seed: ${firstSeed}, workloads: ${workloads.length}, processes: ${processes}, minutes: ${minutes}`,
  );
  const runners = Array.from({ length: processes }, () => new ProcessRunner(worker, trialLimitMs));
  const ending = new AbortController();
  const timer = setTimeout(() => ending.abort(), minutes * 60_000);
  const stop = (): void => {
    clearTimeout(timer);
    ending.abort();
    for (const runner of runners) runner.stop();
  };
  // The listeners stay, because npm forwards a Ctrl-C that this process has already received.
  process.on('SIGINT', stop).on('SIGTERM', stop);
  const onFinding = (finding: Finding): void => console.log(`new: ${describe(finding)}`);
  return search({ workloads, firstSeed, runners, signal: ending.signal, onFinding }).finally(stop);
}

function report({ firstSeed }: Options, result: SearchResult): void {
  const { seeds, failed, findings } = result;
  const cpuHours = cpuHoursOf(result);
  // scripts/summary.js expects a test report in each file directly in `test-results`.
  const file = `test-results/search/${firstSeed}.json`;
  console.log(`\n== summary of the seeds from ${firstSeed}, also in ${file}`);
  for (const finding of findings) console.log(`${finding.seeds} failed: ${describe(finding)}`);
  console.log(`${seeds} seeds, ${cpuHours} CPU hours, ${failed} failed`);
  const json = {
    firstSeed,
    cpuHours: Number(cpuHours),
    ...result,
    findings: findings.map(({ examples, ...rest }) => ({ ...rest, replay: examples.map(replayCommand) })),
  };
  mkdirSync(dirname(join(root, file)), { recursive: true });
  writeFileSync(join(root, file), `${JSON.stringify(json, undefined, 2)}\n`);
}

function describe({ rule, what, workloads, examples }: Finding): string {
  const lines = [`${rule}: ${what.slice(0, 300)}`, `in ${workloads.join(', ')}`];
  return [...lines, ...examples.map(replayCommand)].join('\n    ');
}
