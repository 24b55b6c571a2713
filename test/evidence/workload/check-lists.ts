/** The checks and the rare states that only queue format 2 has. */
import { parseFacts, textOf } from '../history/facts.js';
import { restored } from '../history/injected-faults.js';
import { listedName } from '../history/jobs/stretches.js';
import { existsAt, type Lifetime, lifetimesOf, revisionAt } from '../history/lifetimes.js';
import { notesOf, operationsOf } from '../history/record.js';
import type { JobsEvidence } from './check-jobs.js';
import { resyncMs } from './jobs-order.js';
import { listEntries } from './listed-jobs.js';
import { storedJobs } from './stored-jobs.js';
import type { Evidence } from './workload.js';

/** Checks that nothing is left of a finished job, a settled delivery or a departed worker when the clients close. */
export function* leakedKeys({
  changes,
  namespace,
  queue,
  jobs,
  closedAt,
  faults,
}: JobsEvidence): Generator<string> {
  const prefix = `${namespace}/queue/${queue}/`;
  if (closedAt === undefined || !changes.some(({ key }) => key.startsWith(`${prefix}live/`))) return;
  const end = revisionAt(changes, closedAt);
  const left = new Set(lifetimesOf(changes).flatMap((each) => (existsAt(each, end) ? each.key : [])));
  const entries = listEntries(changes, prefix);
  for (const key of left.values().filter((each) => each.startsWith(prefix))) {
    const [folder, name = '', last = ''] = key.slice(prefix.length).split('/');
    const revision = Number.parseInt(last, 16);
    if (folder === 'place' || folder === 'record') {
      // A list that has outlived its job keeps them until it is claimed.
      const isListed = entries
        .get(listedName(name, revision))
        ?.some(({ lifetime }) => existsAt(lifetime, end));
      if (!isListed) yield `${key} has outlived its job`;
    } else if (folder === 'progress') {
      const claims = jobs.flatMap(({ body, claims: own }) => (body.key.endsWith(`/${name}`) ? own : []));
      const how = claims.find(({ token }) => token === revision)?.end;
      if (how !== 'open') yield `${key} has outlived its delivery, which is ${how}`;
    } else if (
      folder === 'cancel' &&
      !jobs.some(({ id, body }) => existsAt(body, end) && id === decodeURIComponent(name))
    ) {
      yield `${key} has outlived its job`;
    } else if (folder === 'live' && name === 'assigned') {
      // An empty offer stays until its worker's next resync if that has missed it, or until a crashed worker's key expires.
      const value = changes.findLast((each) => each.key === key && each.revision <= end)?.value ?? '';
      const mayStay =
        closedAt < faults.dropsEventsUntil() + resyncMs ||
        (faults.mayHaveCrashed({ from: 0, to: closedAt }) && left.has(`${prefix}live/worker/${last}`));
      if (!value.includes('"stretches":[]') || !mayStay) yield `${key} is left over`;
    }
  }
}

/** Returns the states of the protocol that a run has reached, for `Workload.reached`. */
export function reachedInLists(evidence: Evidence): string[] {
  const { changes, entries, namespace } = evidence;
  const queue = queueOf(evidence);
  const prefix = prefixOf(evidence);
  const lifetimes = lifetimesOf(changes);
  const reached = new Set<string>();
  const isRegistered = (key: string, revision: number): boolean =>
    lifetimes.some((each) => each.key === key && existsAt(each, revision));

  let dispatcher = '';
  for (const { key, value, revision } of changes) {
    if (key !== `${prefix}live/turn`) continue;
    const next = `${prefix}live/worker/${textOf(parseFacts(value), 'worker')}`;
    if (next !== dispatcher && dispatcher !== '')
      reached.add(isRegistered(dispatcher, revision) ? 'takeover from a live worker' : 'takeover');
    dispatcher = next;
  }

  const turns = new Set(
    changes.flatMap(({ key, revision }) => (key === `${prefix}live/turn` ? revision : [])),
  );
  for (const { type, key, value, revision } of changes) {
    if (key.includes('/live/starts/note/') && value.includes('"refunds":[[')) reached.add('start refunded');
    if (type === 'delete' && key.endsWith('/paused') && turns.has(revision))
      reached.add('pause ended by a turn');
  }

  const notes = notesOf(entries);
  const restoredAt = notes.find(({ what }) => what === restored)?.at ?? Infinity;
  const isFar = ({ createdAt, versions }: Lifetime): boolean =>
    notes.some(
      ({ what, at, facts }) =>
        what === 'far' &&
        at + 1_000 < createdAt &&
        createdAt < at + Number(facts['forMs']) &&
        versions[0]?.value.includes(`"c${textOf(facts, 'by')}.`),
    );
  const edits = new Set(
    changes.flatMap(({ key, revision }) => (key.startsWith(`${prefix}job/`) ? revision : [])),
  );
  const listed = listEntries(changes, prefix);
  for (const { body } of storedJobs(changes, namespace, queue)) {
    const own = listed.get(listedName(body.key.slice(`${prefix}job/`.length), body.createRevision)) ?? [];
    for (const [i, { kind, lifetime, claim }] of own.entries()) {
      if (lifetime.deleteRevision > body.deleteRevision) reached.add('entry outlived its job');
      if (kind === 'offer' && own[i + 1] && own[i + 1]?.kind !== 'run') reached.add('offer taken back');
      if (kind === 'offer' && own[i + 1]?.kind === 'delayed' && !edits.has(lifetime.deleteRevision))
        reached.add('suspect deferred');
      if (kind === 'run' && own[i - 1]?.kind === 'offer' && isFar(lifetime)) reached.add('claim from afar');
      const isMarked = claim && claim.deleteRevision < lifetime.deleteRevision;
      if (!isMarked || claim.createdAt > restoredAt || claim.deletedAt < restoredAt) continue;
      if (isRegistered(claim.key, claim.deleteRevision)) reached.add('revived run');
    }
  }
  return [...reached];
}

/** Returns the prefix of the keys of a run's only queue. */
export function prefixOf(evidence: Evidence): string {
  return `${evidence.namespace}/queue/${queueOf(evidence)}/`;
}

function queueOf({ entries }: Evidence): string {
  return operationsOf(entries)[0]?.on ?? '';
}
