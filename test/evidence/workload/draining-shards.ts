import { untilAborted } from '../../../src/base/cancellation.js';
import type { Hold } from '../../../src/index.js';
import { numberOf, textOf } from '../history/facts.js';
import { readStoredPlan } from '../history/invariants/plans.js';
import { notesOf, operationsOf } from '../history/record.js';
import { holdFacts } from './locking.js';
import { shards } from './shards.js';
import type { Evidence, Workload, WorkloadContext } from './workload.js';

/** The group that the checker of `shards` reads. */
const name = 'g';
const count = 3;

const checks = {
  'shard-drain': interruptions,
  'shard-error': misreportedErrors,
  'shard-member': unassignedWork,
};

/** Sharded work with `member`, `drain` and `onError`. It ends by a signal, or because its member leaves. */
export const drainingShards: Workload = {
  name: 'draining-shards',
  weight: 4,
  clients: 3,
  sometimes: ['run: ok', 'begin', 'drained', 'onError', 'lost'],
  runRound,
  check: (evidence) => [
    ...shards.check(evidence),
    ...Object.entries(checks).flatMap(([rule, check]) =>
      [...check(evidence)].map((what) => ({ rule, what })),
    ),
  ],
};

async function runRound(context: WorkloadContext): Promise<void> {
  const { conclave, random, signal } = context;
  const group = conclave.group(name);
  await using member = await group.join('', { signal });
  const thrown: Error[] = [];
  const reported: unknown[] = [];
  const work = async (shard: number, hold: Hold): Promise<void> => {
    context.claim(name, hold);
    context.note('begin', name, { shard, member: member.id, ...holdFacts(hold) });
    const fails = random.next() < 0.3;
    if (!fails) await untilAborted(hold.stopping);
    await context.pause(random.between(0, 300));
    if (hold.stopping.aborted && !hold.signal.aborted) context.note('drained', name);
    await context.call('end', name, holdFacts(hold), async () => {});
    if (!fails) return;
    const error = new Error('the work failed');
    thrown.push(error);
    throw error;
  };
  const onError = (error: unknown): void => {
    context.note('onError', name);
    reported.push(error);
  };
  const stop = new AbortController();
  const options = {
    member,
    drain: true,
    drainTimeoutMs: Infinity,
    pauseMs: 100,
    onError,
    signal: stop.signal,
  };
  const stopLater = async (): Promise<void> => {
    await context.pause(random.between(0, 3_000));
    if (random.next() < 0.5) stop.abort(new Error('enough'));
    else await member.leave();
  };
  const run = (): Promise<void> => group.shards(count).run(work, options);
  const reports = () => ({
    reports: thrown.map((error) => reported.filter((each) => each === error).length),
  });
  await Promise.all([context.call('run', name, {}, run, reports), stopLater()]);
}

/** Without a drain timeout, only a loss may abort the signal of a hold. */
function* interruptions({ entries }: Evidence): Generator<string> {
  for (const { what, client, at, facts } of notesOf(entries))
    if (what === 'signaled to stop') yield `${client} is interrupted under ${textOf(facts, 'key')} at ${at}`;
}

function* misreportedErrors({ entries }: Evidence): Generator<string> {
  for (const { id, output } of operationsOf(entries)) {
    const reports = (output['reports'] ?? []) as readonly number[];
    if (reports.some((times) => times !== 1))
      yield `run (${id}) reports the errors of its work ${reports.join()} times`;
  }
}

function* unassignedWork({ entries, changes, namespace }: Evidence): Generator<string> {
  const plans = changes
    .filter(({ key }) => key === `${namespace}/shards/${name}`)
    .map(({ at, value }) => ({ at, owners: readStoredPlan(value) }));
  for (const { client, at, facts } of notesOf(entries).filter(({ what }) => what === 'begin')) {
    const [shard, member] = [numberOf(facts, 'shard'), textOf(facts, 'member')];
    if (!plans.some((plan) => plan.at < at && plan.owners[shard] === member))
      yield `${client} works on shard ${shard} at ${at}, which no plan has assigned to ${member}`;
  }
}
