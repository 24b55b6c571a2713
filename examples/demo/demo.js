// npm run demo: five workers record payments in a shared ledger under a lock, and elect a leader that writes a subtotal
// after every ten payments. The first leader is killed. The second is paused until it has lost both the lock and the
// leadership, and then attempts a stale write. Finally, the workers meet at a barrier and send 200 receipts from a job
// queue, and another worker is killed in the middle of a job. The demo verifies the results, and exits with status 1 if
// a check fails.
import { setTimeout as delay } from 'node:timers/promises';
import { connect } from 'conclave';
import { Etcd, findEtcd } from './etcd.js';
import { electionName, paymentsPerSubtotal, readSubtotals } from './leader.js';
import { readEntries, readLedger } from './ledger.js';
import { inEuros, readPayments } from './payments.js';
import { ClientPool, ProcessPool } from './pool.js';
import { enqueueReceipts, receiptCount, receiptQueue, waitForReceipts } from './receipts.js';
import { Timeline } from './timeline.js';

const sessionTtlMs = 2_000; // The minimum, so that failover is quick enough to watch.
const timeoutMs = 180_000;
const names = ['worker 1', 'worker 2', 'worker 3', 'worker 4', 'worker 5'];
/** The only worker that campaigns from the start. The others campaign once it is gone, and any of them may win. */
const firstLeader = 'worker 2';

async function main() {
  const executable = findEtcd();
  if (!executable) {
    console.log('Conclave demo: 5 workers in this process, on the in-memory engine (no etcd on the PATH).');
    console.log('Crashes and pauses are simulated. Install etcd to run the demo with real processes.');
    await using conclave = await connect('memory:demo');
    await runScenario(new ClientPool('memory:demo', conclave.store, sessionTtlMs), conclave);
    return;
  }
  await using etcd = new Etcd();
  process.on('exit', () => etcd.stopNow());
  await etcd.start(executable);
  console.log(`Conclave demo: 5 worker processes and a temporary etcd (${executable}).`);
  await using conclave = await connect({ endpoints: [etcd.endpoint], dialTimeoutMs: 20_000 });
  await runScenario(new ProcessPool(etcd.endpoint, sessionTtlMs), conclave);
}

async function runScenario(pool, conclave) {
  const { store } = conclave;
  const payments = readPayments();
  console.log(`
The workers record ${payments.length} payments in a shared ledger, then send ${receiptCount} receipts. Along the way,
two workers crash and one is paused. At the end, the demo verifies the results.

TOKEN is the fencing token of a lock, leadership or job. Each new holder gets a higher one.`);

  const timeline = new Timeline();
  process.on('exit', () => pool.killAll());
  timeline.section(
    'Locks and leader election',
    'The workers take turns holding the ledger lock, and record one payment per turn.',
    `The elected leader also writes a subtotal after every ${paymentsPerSubtotal} payments.`,
  );
  const stopObserving = new AbortController();
  const observing = observeElection(conclave, timeline, stopObserving.signal);
  for (const name of names)
    await pool.start(name, { isFirst: name === firstLeader, onEvent: (event) => timeline.add(name, event) });
  await Promise.all(
    names.map((name) => timeline.until(({ actor, type }) => actor === name && type === 'ready')),
  );
  for (const name of names) pool.send(name, 'start');

  await timeline.until(() => timeline.recorded.length >= 8);
  const secondLeader = await killLeader(pool, timeline);
  await timeline.until(() => timeline.recorded.length >= 16);
  await pauseLeader(pool, conclave, timeline, secondLeader);
  await timeline.until(({ subtotalCount }) => subtotalCount === payments.length);
  stopObserving.abort();
  await observing;

  const survivors = names.filter((name) => name !== firstLeader);
  const receipts = await sendReceipts(pool, conclave, timeline, survivors);
  await pool.stop();
  report(payments, timeline, {
    ledger: await readLedger(store),
    entries: await readEntries(store),
    subtotals: await readSubtotals(store),
    receipts,
  });
}

/** Kills the first leader while it holds the lock. @returns the name of the next leader */
async function killLeader(pool, timeline) {
  const { token } = await freeze(pool, timeline, firstLeader);
  timeline.section(
    'The leader crashes while holding the lock',
    'It cannot release anything, so the others take over when it loses its lease.',
  );
  timeline.print(firstLeader, pool.labels.kill, token);
  await pool.kill(firstLeader);
  await lockTakeover(timeline, token);
  return (await nextLeader(timeline, [firstLeader])).leader;
}

/** Pauses the leader while it holds the lock, and resumes it after another worker has written to the ledger. */
async function pauseLeader(pool, conclave, timeline, name) {
  const paused = await freeze(pool, timeline, name);
  await untilCandidates(conclave, names.length - 1);
  timeline.section(
    'The new leader is paused while holding the lock',
    'It loses the lock without noticing, and writes when it resumes. Fencing rejects the write.',
  );
  timeline.print(name, pool.labels.pause, paused.token);
  await pool.pause(name);
  const { token } = await lockTakeover(timeline, paused.token);
  await nextLeader(timeline, [firstLeader, name]);
  await timeline.until((event) => event.type === 'recorded' && event.token === token);
  timeline.print(name, pool.labels.resume, paused.token);
  await pool.resume(name);
}

/** @returns the outcome of each receipt, the job that was interrupted, and the final state of the queue */
async function sendReceipts(pool, conclave, timeline, workers) {
  timeline.section(
    'Barrier and job queue',
    `The ${workers.length} remaining workers wait for each other at a barrier, then send the receipts.`,
  );
  const jobs = await enqueueReceipts(conclave, readPayments());
  timeline.print('demo', `enqueued ${jobs.length} jobs, one per receipt`);
  for (const name of workers) pool.send(name, { parties: workers.length });
  await timeline.until(() => timeline.sent.length >= receiptCount / 4);

  const { actor: victim } = timeline.sent.at(-1);
  pool.send(victim, 'hang');
  const interrupted = await timeline.until(({ actor, type }) => actor === victim && type === 'hanging');
  timeline.section(
    'A worker crashes in the middle of a job',
    'When it loses its lease, its unfinished jobs are delivered to other workers.',
  );
  timeline.print(victim, `${pool.labels.kill} while sending receipt ${interrupted.id}`, interrupted.token);
  await pool.kill(victim);
  const retry = await timeline.until(({ type, id }) => type === 'sent' && id === interrupted.id);
  timeline.print(retry.actor, `sent receipt ${retry.id} on attempt ${retry.attempt}`, retry.token);

  const outcomes = await waitForReceipts(
    conclave,
    jobs.map(({ id }) => id),
  );
  return { outcomes, interrupted, state: await receiptQueue(conclave).inspect() };
}

/** Reports leader changes, as seen by a client that does not campaign. */
async function observeElection(conclave, timeline, signal) {
  try {
    for await (const { leader } of conclave.election(electionName).observe({ signal }))
      timeline.add('observer', { type: 'leaderChanged', leader: leader?.value, token: leader?.fencingToken });
  } catch (error) {
    if (!signal.aborted) throw error;
  }
}

/** Makes a worker stop just before it writes, the next time it holds the lock. */
async function freeze(pool, timeline, name) {
  pool.send(name, 'freeze');
  return timeline.until(({ actor, type }) => actor === name && type === 'frozen');
}

async function nextLeader(timeline, previousLeaders) {
  return timeline.until(({ leader }) => leader !== undefined && !previousLeaders.includes(leader));
}

/** Waits until `count` workers are campaigning, so that a standby can take over directly. */
async function untilCandidates(conclave, count) {
  while ((await conclave.election(electionName).candidates()).length < count) await delay(20);
}

async function lockTakeover(timeline, lostToken) {
  const next = await timeline.until(
    ({ type, token }) => type === 'acquired' && BigInt(token) > BigInt(lostToken),
  );
  timeline.print(next.actor, 'took over the lock', next.token);
  return next;
}

/** Compares the events that the workers reported with the stored data. */
function report(payments, timeline, { ledger, entries, subtotals, receipts }) {
  const { recorded, rejected, leaders, passedBarrier } = timeline;
  const { outcomes } = receipts;
  const sum = (list) => list.reduce((total, { cents }) => total + cents, 0);
  const row = (label, count, cents) => {
    const amount = cents === undefined ? '' : inEuros(cents).padStart(15);
    console.log(`   ${label.padEnd(30)}${String(count).padStart(4)}${amount}`);
  };
  console.log('\nResults\n');
  row('Payments in the input file', payments.length, sum(payments));
  row('Payments confirmed to workers', recorded.length, sum(recorded));
  row('Payments in the ledger', ledger.count, ledger.cents);
  row('Stale writes rejected', rejected.length);
  row('Receipt jobs completed', outcomes.filter(({ state }) => state === 'completed').length);
  row('Receipt jobs retried', outcomes.filter(({ result }) => result?.attempt > 1).length);
  console.log();

  const tokens = payments.map(({ id }) => BigInt(entries.get(id)?.token ?? 0));
  const checks = Object.entries({
    'The ledger matches the input file and the confirmed payments':
      recorded.length === ledger.count &&
      ledger.count === payments.length &&
      sum(recorded) === ledger.cents &&
      ledger.cents === sum(payments),
    'Each payment was recorded exactly once, by the worker that got the confirmation': payments.every(
      ({ id }) =>
        recorded.filter((each) => each.id === id && each.token === entries.get(id)?.token).length === 1,
    ),
    'Each payment has a higher fencing token than the previous one': tokens.every(
      (token, i) => i === 0 || token > tokens[i - 1],
    ),
    "The paused worker's stale write was rejected": rejected.length === 1,
    'Each subtotal is correct and was written once, by the leader at the time':
      subtotals.length === payments.length / paymentsPerSubtotal &&
      subtotals.every(
        ({ count, cents, by, token }, i) =>
          count === (i + 1) * paymentsPerSubtotal &&
          cents === sum(payments.slice(0, count)) &&
          leaders.some((each) => each.leader === by && String(each.token) === token),
      ),
    'Leadership failed over twice, each time with a higher token': isExpectedSuccession(leaders),
    'No job started before all workers reached the barrier': outcomes.every(
      ({ result }) => BigInt(result.token) > BigInt(passedBarrier[0].round),
    ),
    "Every job completed, including the crashed worker's, and the queue is empty": allCompleted(receipts),
  });
  for (const [check, passed] of checks) console.log(`   ${passed ? 'PASS' : 'FAIL'}  ${check}`);
  const failures = checks.filter(([, passed]) => !passed).length;
  if (failures === 0) {
    console.log(`\nAll ${checks.length} checks passed. The source of this demo is in examples/demo.`);
  } else {
    console.log(`\n${failures} of ${checks.length} checks failed.`);
    process.exitCode = 1;
  }
}

function allCompleted({ outcomes, interrupted, state }) {
  const retried = outcomes.filter(({ result }) => result.attempt > 1);
  return (
    outcomes.length === receiptCount &&
    outcomes.every(({ state, result }) => state === 'completed' && result.by !== undefined) &&
    retried.length >= 1 &&
    retried.every(({ result }) => BigInt(result.token) > BigInt(interrupted.token)) &&
    state.ready + state.delayed + state.dead + state.running.length === 0
  );
}

/** Expects no leader, the first leader, no leader again, and then at least two more leaders with increasing tokens. */
function isExpectedSuccession([none, first, gap, ...others]) {
  const successors = [first, ...others];
  return (
    none.leader === undefined &&
    first.leader === firstLeader &&
    gap.leader === undefined &&
    others.length >= 2 &&
    successors.every(
      ({ leader, token }, i) => leader !== undefined && (i === 0 || token > successors[i - 1].token),
    )
  );
}

for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, () => process.exit(1));
const timeout = setTimeout(() => {
  console.error(`\nThe demo timed out after ${timeoutMs / 1_000} s.`);
  process.exit(1);
}, timeoutMs);

try {
  await main();
  clearTimeout(timeout);
} catch (error) {
  console.error(error);
  process.exit(1); // The `exit` listeners stop the workers and etcd.
}
