import type { Candidate, Election, Leadership } from '../../../src/index.js';
import { electionCalls } from '../history/election-calls.js';
import { numberOf, textOf } from '../history/facts.js';
import { InjectedFaults } from '../history/injected-faults.js';
import { checkHandovers } from '../history/invariants/handovers.js';
import { checkObservers, type LeaderState, leaderStatesIn } from '../history/invariants/observers.js';
import { afterCompactions } from '../history/invariants/skipped-changes.js';
import { revisionAt } from '../history/lifetimes.js';
import { election as kind } from '../history/lock-kinds.js';
import { electionModel } from '../history/models/election.js';
import { notesOf, type Operation, type Violation } from '../history/record.js';
import { checkLinearizable } from '../history/wgl.js';
import { revisionBy } from '../history/witness.js';
import { type IndexedEvidence, indexEvidence, checkWaitQueues } from './check-wait-queues.js';
import { count, release, randomWait, holdFacts, randomInt } from './locking.js';
import { LeaderObserver } from './leader-observer.js';
import type { WorkloadContext, Workload } from './workload.js';

const name = 'e';
const observers = new WeakMap<WorkloadContext, LeaderObserver>();

/** Candidates lead in turn, proclaim values, and verify that observers are notified of them. */
// guarantees.md: one-leader
export const election: Workload = {
  name: 'election',

  async runRound(context) {
    const { random, conclave } = context;
    const election = conclave.election(name);
    if (!observers.has(context)) observers.set(context, new LeaderObserver(context, name));
    if (random.next() < 0.2) return readLeader(context, election);
    const wait = randomWait(context);
    const priority = random.next() < 0.2 ? { priority: randomInt(context, 0, 2) } : {};
    const value = `${context.name}/${random.uint32()}`;
    const leadership = await context.call(
      'campaign',
      name,
      { value, ...priority },
      () => election.campaign(value, { ...wait, ...priority }),
      holdFacts,
    );
    context.claim(name, leadership);
    try {
      await lead(context, election, leadership);
    } finally {
      await release(context, name, leadership, 'resign');
    }
  },

  sometimes: [
    'lost',
    'session.recovered',
    'ticket.waiting',
    'line.filled',
    'line.compacted',
    'take.found',
    'take.dead',
    'ticket.requeued',
    'campaign: WAIT_TIMEOUT',
    'campaign: SESSION_LOST',
    'write: OUTCOME_UNKNOWN',
    'write: HOLD_LOST',
    'resign: HOLD_LOST',
    'transfer: ok',
    'leader: ok',
    'leader',
  ],

  check(evidence) {
    const indexed = indexEvidence(evidence);
    const states = leaderStatesIn(indexed.lifetimes, `${indexed.namespace}/election/${name}/`);
    const notes = notesOf(indexed.entries);
    return [
      ...checkWaitQueues(indexed, [
        { kind, keyPrefix: `election/${name}/`, operations: indexed.operations.map(asLockOperation) },
      ]),
      ...checkObservers(notes, states, afterCompactions(indexed)),
      ...checkHandovers(indexed.operations, indexed.lifetimes, `${indexed.namespace}/election/${name}/`),
      ...checkLinearizable(electionModel, electionCalls(withoutStaleReads(indexed), indexed.changes)),
      ...checkLeaderReads(indexed, states),
      ...notes
        .filter(({ what }) => what === 'observation ended')
        .map(({ client, facts }) => ({ rule: 'I7', what: `${client}: ${JSON.stringify(facts)}` })),
    ];
  },
};

async function lead(context: WorkloadContext, election: Election, leadership: Leadership): Promise<void> {
  const { random } = context;
  const observer = observers.get(context);
  await observer?.untilObserved(leadership);
  await count(context, name, leadership, `app/${name}`);
  for (let values = randomInt(context, 0, 2); values > 0 && !context.signal.aborted; values--) {
    const value = `${context.name}/${random.uint32()}`;
    await context.call('proclaim', name, { ...holdFacts(leadership), value }, () =>
      leadership.proclaim(value),
    );
    await context.pause(random.between(0, 200));
    await observer?.untilObserved(leadership);
  }
  if (random.next() < 0.2) await handOver(context, election, leadership);
}

async function handOver(context: WorkloadContext, election: Election, leadership: Leadership): Promise<void> {
  const candidates = await election.candidates();
  const others: readonly Candidate[] = candidates.filter(({ key }) => key !== leadership.key);
  const next = others[randomInt(context, 0, others.length - 1)];
  if (!next) return;
  const input = { ...holdFacts(leadership), to: next.key };
  const wait = { signal: context.signal, timeoutMs: 1_000 };
  await context.call('transfer', name, input, () => leadership.transferTo(next.key, wait));
}

async function readLeader(context: WorkloadContext, election: Election): Promise<void> {
  await context.call(
    'leader',
    name,
    {},
    () => election.leader(),
    (leader) => (leader ? { token: Number(leader.fencingToken), value: leader.value } : {}),
  );
}

/**
 * Omits the `leader` reads that the model cannot explain: those that a lagging member may have served, and
 * those that saw a candidate at the front of the wait queue that had yet to yield to one with a higher
 * priority.
 */
function withoutStaleReads({ entries, operations }: IndexedEvidence): Operation[] {
  const faults = new InjectedFaults(entries);
  const granted = new Set(
    operations.filter(({ call }) => call === 'campaign').map(({ output }) => output['token']),
  );
  return operations.filter((operation) => {
    if (operation.call !== 'leader') return true;
    const { token } = operation.output;
    const isFresh = faults.backdate(operation).invokedAt === operation.invokedAt;
    return isFresh && (token === undefined || granted.has(token));
  });
}

/** Maps an election call to a lock call. An election is a lock that publishes its holder. */
function asLockOperation(operation: Operation): Operation {
  if (operation.call === 'campaign') return { ...operation, call: 'acquire' };
  return operation.call === 'resign' ? { ...operation, call: 'release' } : operation;
}

/**
 * I7: checks that the leader returned by a call led at some time during that call. A stale read may return
 * an earlier leader, because a member can lag without knowing it.
 */
function checkLeaderReads(indexed: IndexedEvidence, states: readonly LeaderState[]): Violation[] {
  const { operations, changes, entries } = indexed;
  const faults = new InjectedFaults(entries);
  return operations.flatMap(({ call, outcome, client, output, invokedAt, returnedAt }) => {
    if (call !== 'leader' || outcome !== 'ok') return [];
    const token = numberOf(output, 'token');
    const value = textOf(output, 'value');
    const now = revisionBy(indexed, returnedAt);
    const since = revisionAt(changes, faults.backdate({ invokedAt, returnedAt }).invokedAt);
    const matches = (state: LeaderState): boolean =>
      Number.isNaN(token) ? state.token === undefined : state.token === token && state.value === value;
    const isInRange = ({ revision }: LeaderState, i: number): boolean =>
      revision <= now && (states[i + 1]?.revision ?? Infinity) > since;
    if (states.some((state, i) => isInRange(state, i) && matches(state))) return [];
    const what = `${client} read between revisions ${since} and ${now} that ${JSON.stringify(output)} leads`;
    return [{ rule: 'I7', what }];
  });
}
