// npm run chaos -- --workload mutex --nemesis 'a client killed,the leader killed' --seconds 30 --seed 7 --tier loopback
import { checkTtl } from '../../../src/client/conclave.js';
import { argumentsOf, numberOf, oneOf, orUsage } from '../../project/arguments.js';
import { holdCoverage, isVacuous } from './check-run.js';
import { workloadNamed } from './loads.js';
import { lacks } from './rig/tools.js';
import { checkNemeses, run, type RunOptions } from './run.js';

const { values, positionals } = argumentsOf({
  allowPositionals: true,
  options: {
    workload: { type: 'string', default: 'mutex' },
    nemesis: { type: 'string', default: '' },
    seconds: { type: 'string', default: '20' },
    seed: { type: 'string', default: String(Date.now() % 1_000_000) },
    tier: { type: 'string', default: 'loopback' },
    clients: { type: 'string', default: '4' },
    'clients-per-process': { type: 'string', default: '1' },
    ttl: { type: 'string', default: '3000' },
    flag: { type: 'string', multiple: true, default: [] },
    fsync: { type: 'boolean', default: false },
    auth: { type: 'boolean', default: false },
    keep: { type: 'boolean', default: false },
  },
});

const [json] = positionals;
const options: RunOptions = orUsage(() => (json === undefined ? chosen() : repeated(json)));
const missing = await workloadNamed(options.workload).then(
  () => undefined,
  (error: unknown) => error,
);
orUsage(() => {
  if (missing !== undefined) throw missing;
  const reason = lacks('etcd');
  if (reason !== undefined) throw new RangeError(`this run ${reason}; or set CHAOS_ETCD=installed`);
  checkNemeses(options.nemeses);
});

function chosen(): RunOptions {
  const integer = { isInteger: true };
  return {
    workload: values.workload,
    nemeses: values.nemesis.split(',').filter((name) => name !== ''),
    seconds: numberOf('seconds', values.seconds),
    seed: numberOf('seed', values.seed, integer),
    tier: values.tier === 'proxy' ? 'loopback' : oneOf('tier', values.tier, ['loopback', 'netns']),
    clients: numberOf('clients', values.clients, { ...integer, min: 1 }),
    clientsPerProcess: numberOf('clients-per-process', values['clients-per-process'], {
      ...integer,
      min: 1,
    }),
    ttlMs: checkTtl(numberOf('ttl', values.ttl), '--ttl'),
    flags: values.flag,
    fsync: values.fsync,
    auth: values.auth,
    keep: values.keep,
  };
}

/** Parses the options that a failed run printed. */
function repeated(text: string): RunOptions {
  const reject = (cause?: unknown): never => {
    throw new TypeError(`${text} is neither an option nor the JSON options of a run`, { cause });
  };
  try {
    const options = JSON.parse(text) as RunOptions;
    return typeof options.workload === 'string' && Array.isArray(options.nemeses) ? options : reject();
  } catch (cause) {
    return reject(cause);
  }
}

console.log(JSON.stringify(options));
const { violations, schedule, evidence, settledMs, directory } = await run(options);
for (const { nemesis, from, to, isMissed = false, error } of schedule)
  console.log(
    `${nemesis}: ${isMissed ? 'probe not reached, ' : ''}${Math.round(to - from)} ms, ${error ?? 'ok'}`,
  );
const outcomes: Record<string, number> = {};
for (const entry of evidence.entries)
  if (entry.kind === 'return') outcomes[entry.error ?? 'ok'] = (outcomes[entry.error ?? 'ok'] ?? 0) + 1;
console.log('returns', JSON.stringify(outcomes), 'changes', evidence.changes.length);
console.log(`all clients completed a round ${Math.round(settledMs)} ms after the last fault`);
const holds = holdCoverage(evidence);
if (holds.granted > 0) console.log(`holds checked by I1: ${holds.checked} of ${holds.granted}`);
const failures = violations.map(({ rule, what }) => `VIOLATION ${rule}: ${what}`);
for (const { nemesis, error } of schedule)
  if (error !== undefined) failures.push(`FAILED ${nemesis}: the fault could not be injected`);
if (isVacuous(holds)) failures.push('FAILED I1: no hold was checked');
for (const failure of failures) console.log(failure);
if (failures.length === 0) console.log('no violation');
if (directory !== undefined) console.log(directory);
process.exitCode = failures.length > 0 ? 1 : 0;
