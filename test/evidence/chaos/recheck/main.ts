// Reruns the checkers on archived runs: node scripts/evidence.js chaos/recheck DIR...
import { existsSync } from 'node:fs';
import { argumentsOf, orUsage } from '../../../project/arguments.js';
import { Archive } from '../archive.js';
import { holdCoverage, checkRun } from '../check-run.js';
import { workloadNamed } from '../loads.js';

const { positionals } = argumentsOf({ allowPositionals: true });
orUsage(() => {
  if (positionals.length === 0) throw new TypeError('usage: node scripts/evidence.js chaos/recheck DIR...');
  const missing = positionals.find((directory) => !existsSync(directory));
  if (missing !== undefined) throw new TypeError(`there is no directory ${missing}`);
});
/** The rules that only the live run can check, because the archived evidence does not cover them. */
const liveOnlyRules: ReadonlySet<string> = new Set(['liveness', 'end', 'crash', 'member', 'I8']);

for (const directory of positionals) {
  const { facts, evidence, violations: then } = new Archive(directory).read();
  const violations = checkRun(await workloadNamed(facts.workload), evidence);
  const { entries, changes } = evidence;
  console.log(`${directory}: ${facts.workload}, ${entries.length} entries, ${changes.length} changes`);
  const holds = holdCoverage(evidence);
  if (holds.granted > 0) console.log(`holds checked by I1: ${holds.checked} of ${holds.granted}`);
  for (const { rule, what } of violations) console.log(`VIOLATION ${rule}: ${what}`);
  const found = new Set(violations.map(({ rule, what }) => `${rule}: ${what}`));
  const others = then.filter(({ rule, what }) => !found.has(`${rule}: ${what}`));
  for (const { rule, what } of others)
    console.log(`found by the run but not by the recheck: ${rule}: ${what}`);
  // Any other violation that is not reproduced came from a checker that has since changed.
  if (violations.length > 0 || others.some(({ rule }) => liveOnlyRules.has(rule))) process.exitCode = 1;
}
