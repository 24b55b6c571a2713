/** The progress of queue format 2 while dispatchers stall or crash, and after their mirrors have gone stale. */
import { numberOf, textOf } from '../history/facts.js';
import { healedAt, nemesis, type Period, stallsOf, stepMs } from '../history/injected-faults.js';
import { notesOf } from '../history/record.js';
import type { JobsEvidence } from './check-jobs.js';
import { resyncMs } from './jobs-order.js';
import type { StoredJob } from './stored-jobs.js';

/** The faults that the bounds allow for. */
const mild = /^(?:healed|crash|compact|breakStreams|far|stallDispatcher|stall begins|late event)$/;
/** The bounds apply again once a periodic resync has followed these faults. Runs with others are not checked. */
const passing = /^(?:dropEvents|noSpace|restore|restored|slow|resend|reorder)$/;
/** A worker detects within six times its patience that both dispatchers have failed. An offer then waits for one more. */
const patiences = 8;
const patienceMs = { near: 250, far: 2_000 };

/** Checks that no job may start for long while a worker runs no handler. */
export function* starvation(evidence: JobsEvidence): Generator<string> {
  const { jobs, entries, changes, clocks } = evidence;
  if (!changes.some(({ key }) => key.endsWith('/live/turn'))) return;
  const faults = notesOf(entries).filter(({ client }) => client === nemesis);
  const others = faults.filter(({ what }) => !mild.test(what));
  if (clocks?.maxRate !== 1 || others.some(({ what }) => !passing.test(what))) return;
  const ends = others.map(({ at, facts }) =>
    Math.min(at + numberOf(facts, 'forMs') + stepMs, healedAt(entries)),
  );
  const resyncedAt = Math.max(...ends) + resyncMs;
  const limitMs = patiences * patienceMs[faults.some(({ what }) => what === 'far') ? 'far' : 'near'];
  const idle = idlePeriods(evidence)
    .map((each) => ({ ...each, from: Math.max(each.from, resyncedAt) }))
    .filter(({ from, to }) => to - from > limitMs);
  for (const job of jobs)
    for (const waited of mayStart(job, evidence)) {
      const shared = ({ from, to }: Period): number => Math.min(to, waited.to) - Math.max(from, waited.from);
      const worker = idle.find((each) => shared(each) > limitMs);
      if (worker)
        yield `${job.tag} was ${waited.kind} and could start from ${waited.from} to ${waited.to}, while ${worker.client} was idle from ${worker.from} to ${worker.to}`;
    }
}

function idlePeriods({ operations, entries }: JobsEvidence): (Period & { readonly client: string })[] {
  const notes = notesOf(entries);
  return operations.flatMap(({ call, client, invokedAt }) => {
    if (call !== 'work') return [];
    const later = notes.filter(({ at }) => at > invokedAt);
    const end = later.find(({ what, facts, client: who }) =>
      what === 'crash'
        ? client.startsWith(`c${textOf(facts, 'by')}.`)
        : what === 'work stopped' && who === client,
    );
    const own = later.filter((note) => note.client === client);
    const handlers = own
      .filter(({ what }) => what === 'handler started')
      .map(({ at, facts }) => {
        const ended = own.find(
          (each) => each.what === 'handler ended' && each.facts['id'] === facts['id'] && each.at > at,
        );
        return { from: at, to: ended?.at ?? Infinity };
      });
    const stalls = stallsOf(entries).filter((stall) => stall.client === client);
    const period = { from: invokedAt, to: end?.at ?? Infinity };
    return without(period, [...handlers, ...stalls]).map((each) => ({ ...each, client }));
  });
}

/** Counts a lost job from its loss, and a job with a group only while no other job of that group could block it. */
function mayStart(job: StoredJob, { jobs, clocks }: JobsEvidence): (Period & { readonly kind: string })[] {
  const { group } = job.content;
  const blockers = jobs
    .filter((other) => group !== undefined && other !== job && other.content['group'] === group)
    .flatMap(({ phases }) => phases.filter(({ kind }) => kind !== 'group'))
    .map(({ lifetime }) => ({ from: lifetime.createdAt, to: lifetime.deletedAt }));
  return job.phases.flatMap(({ kind, lifetime, dueAt = 0 }) => {
    const claim = job.claims.find(({ token }) => kind === 'active' && token === lifetime.createRevision);
    const from = Math.max(claim?.lifetime.deletedAt ?? lifetime.createdAt, dueAt - (clocks?.wallStart ?? 0));
    return without({ from, to: lifetime.deletedAt }, kind === 'group' ? blockers : []).map((each) => ({
      ...each,
      kind,
    }));
  });
}

function without(period: Period, gaps: readonly Period[]): Period[] {
  const cut = (rest: Period[], gap: Period): Period[] =>
    rest
      .flatMap(({ from, to }) => [
        { from, to: Math.min(to, gap.from) },
        { from: Math.max(from, gap.to), to },
      ])
      .filter(({ from, to }) => from < to);
  return gaps.reduce(cut, [period]);
}
