// `npm run bench -- failover`: how long operations are delayed beyond etcd's own outage when a member fails.
// All clients run side by side, so that they experience the same fault and the same election.
import { spawn } from 'node:child_process';
import { createInterface } from 'node:readline';
import { setTimeout as delay } from 'node:timers/promises';
import { join } from 'node:path';
import { parseArgs } from 'node:util';
import { checkoutPeer } from '../comparison/builds.js';
import { buildGoPeer, MissingDependencyError, versionOf } from '../comparison/cache.js';
import { isNoisy, median } from '../comparison/statistics.js';
import { writeResults } from '../comparison/results-file.js';
import { machine, table } from '../comparison/report.js';
import { now } from '../coordination/clock.js';
import { Cluster } from './cluster.js';

const worker = join(import.meta.dirname, 'worker.js');
const peers = {
  conclave: { title: 'Conclave', command: () => [process.execPath, worker, 'conclave'] },
  ...checkoutPeer({ command: () => [process.execPath, worker, 'checkout'] }),
  go: { title: "etcd's Go client", command: () => [buildGoPeer('failover')] },
};

const faults = {
  killed: (member) => member.server.signal('SIGKILL'),
  stopped: (member) => member.server.signal('SIGSTOP'),
  'cut off': (member, cluster) => cluster.network.isolate(member.peerPort, member.id),
};
const scenarios = Object.fromEntries(
  ['leader', 'follower'].flatMap((role) =>
    Object.keys(faults).map((fault) => [`${role}-${fault.replace(' ', '-')}`, { role, fault }]),
  ),
);
const kinds = ['lock', 'election', 'queue'];

const sizes = {
  tiny: { rounds: 1, warmUpMs: 500, observeMs: 4_000 },
  short: { rounds: 1, warmUpMs: 2_000, observeMs: 20_000 },
  full: { rounds: 5, warmUpMs: 2_000, observeMs: 20_000 },
};

export async function main(args) {
  const [flag, list] = [{ type: 'boolean' }, { type: 'string' }];
  const options = { tiny: flag, full: flag, write: flag, only: list, peers: list };
  const { values } = parseArgs({ args, options });
  if (values.write && (!values.full || values.only || values.peers))
    throw new Error('--write needs --full, with all scenarios and all peers');
  const size = sizes[['tiny', 'full'].find((name) => values[name]) ?? 'short'];
  const chosen = choose(scenarios, values.only);
  const clients = choose(peers, values.peers).flatMap(prepare);
  const rows = [['Fault', 'etcd accepts writes after', 'Operation', ...clients.map(({ title }) => title)]];
  let version;
  for (const scenario of chosen) {
    const rounds = [];
    for (let round = 0; round < size.rounds; round++) rounds.push(await measure(scenario, clients, size));
    rows.push(...rowsOf(scenario, rounds));
    version = rounds[0].version;
  }
  const parts = {
    'failover machine': machine([`etcd ${version}`, `${peers.go.title} ${versionOf('go')}`]),
    'failover delays': table(rows),
  };
  console.log(Object.values(parts).join('\n\n'));
  if (values.write) await writeResults(parts);
}

/** @param {string} [names] separated by commas; all by default */
function choose(choices, names) {
  return (names?.split(',') ?? Object.keys(choices)).map((name) => {
    if (Object.hasOwn(choices, name)) return choices[name];
    throw new Error(
      `unknown name ${JSON.stringify(name)}; expected one of: ${Object.keys(choices).join(', ')}`,
    );
  });
}

/** Builds a peer's worker. Returns an empty list if the peer cannot run on this machine. */
function prepare({ title, command }) {
  try {
    return [{ title, command: command() }];
  } catch (error) {
    if (!(error instanceof MissingDependencyError)) throw error;
    console.error(`${title} is skipped: ${error.message}`);
    return [];
  }
}

/** Runs one round on a new cluster. */
async function measure({ role, fault }, clients, { warmUpMs, observeMs }) {
  const cluster = await Cluster.start();
  const workers = clients.map((client) => startWorker(client, cluster.address));
  try {
    await Promise.all(workers.map(({ nextLine }) => nextLine()));
    await delay(warmUpMs);
    const victim = await cluster.memberIn(role);
    const failedAt = now();
    faults[fault](victim, cluster);
    const recoveredAt = await cluster.firstWrite(cluster.members.filter((member) => member !== victim));
    await delay(observeMs);
    const stoppedAt = now();
    for (const { child } of workers) child.stdin.end();
    const operations = await Promise.all(workers.map(async ({ nextLine }) => JSON.parse(await nextLine())));
    for (const [index, { title }] of clients.entries())
      for (const error of new Set(operations[index].flatMap(({ error }) => error ?? [])))
        console.error(`${role} ${fault}: ${title}: ${error}`);
    const results = operations.map((each) => summarize(each, recoveredAt, stoppedAt));
    return { outageMs: recoveredAt - failedAt, results, version: victim.server.version };
  } finally {
    for (const { child } of workers) child.kill();
    await cluster.stop();
  }
}

function startWorker({ title, command: [program, ...args] }, address) {
  const child = spawn(program, [...args, address], { stdio: ['pipe', 'pipe', 'inherit'] });
  const lines = createInterface({ input: child.stdout })[Symbol.asyncIterator]();
  const nextLine = async () => {
    const { done, value } = await lines.next();
    if (done) throw new Error(`the worker of ${title} exited early`);
    return value;
  };
  return { child, nextLine };
}

/**
 * Returns, for each kind, the longest time that an operation took while etcd accepted writes, and the number
 * of failures.
 *
 * @param {import('./worker.js').Operation[]} operations
 */
function summarize(operations, recoveredAt, stoppedAt) {
  return kinds.map((kind) => {
    const ofKind = operations.filter((operation) => operation.kind === kind);
    const delayOf = ({ startedAt, endedAt = stoppedAt }) => endedAt - Math.max(startedAt, recoveredAt);
    const longest = ofKind.reduce((a, b) => (delayOf(b) > delayOf(a) ? b : a));
    const failures = ofKind.filter(({ error }) => error !== undefined).length;
    return { delayMs: delayOf(longest), isUnfinished: longest.endedAt === undefined, failures };
  });
}

function rowsOf({ role, fault }, rounds) {
  const outages = median(rounds.map(({ outageMs }) => outageMs));
  const shownMs = isNoisy(outages) ? [outages.min, outages.max] : [outages.value];
  const outage = [...new Set(shownMs.map(seconds))].join(' to ');
  return kinds.map((kind, row) => [
    ...(row === 0 ? [`${role} ${fault}`, outage] : ['', '']),
    kind,
    ...rounds[0].results.map((_, client) => cellOf(rounds.map(({ results }) => results[client][row]))),
  ]);
}

/** Formats the worst of the rounds. */
function cellOf(results) {
  const { delayMs, isUnfinished } = results.reduce((a, b) => (b.delayMs > a.delayMs ? b : a));
  const failures = Math.max(...results.map((result) => result.failures));
  return `${isUnfinished ? 'over ' : ''}${seconds(delayMs)}${failures > 0 ? `, ${failures} failed` : ''}`;
}

function seconds(ms) {
  return `${(ms / 1_000).toFixed(1)} s`;
}
