import { numberOf, parseFacts, textOf } from '../history/facts.js';
import { existsAt } from '../history/lifetimes.js';
import { type Facts, notesOf, type Violation } from '../history/record.js';
import type { JobsEvidence } from './check-jobs.js';
import { grouped } from './grouped.js';
import type { StoredClaim, StoredJob } from './stored-jobs.js';

/** The key that handlers write under `guard()`. Its value is the id and the token of the delivery. */
export const guardedKey = 'app/guarded';

type Claims = ReadonlyMap<string, { readonly job: StoredJob; readonly claim: StoredClaim }>;

/** Checks what handlers did against the claims in etcd. */
export function checkHandlers(evidence: JobsEvidence): Violation[] {
  const claims: Claims = new Map(
    evidence.jobs.flatMap((job) => job.claims.map((claim) => [`${job.id} ${claim.token}`, { job, claim }])),
  );
  return [
    ...overlaps(evidence, claims).map((what) => ({ rule: 'handlers', what })),
    ...guards(evidence, claims).map((what) => ({ rule: 'guard', what })),
  ];
}

/** Checks that a job has one running handler and a group at most its limit, apart from those that lost their job. */
function* overlaps({ entries, groupConcurrency }: JobsEvidence, claims: Claims): Generator<string> {
  const running = new Set<string>();
  for (const { what, facts, at } of notesOf(entries)) {
    if (what === 'handler ended') running.delete(deliveryIn(facts));
    if (what !== 'handler started') continue;
    running.add(deliveryIn(facts));
    const holding = [...running]
      .flatMap((each) => claims.get(each) ?? [])
      .filter(({ claim }) => claim.end !== 'lost' || claim.lifetime.deletedAt > at);
    for (const [id, { length }] of grouped(holding, ({ job }) => job.id))
      if (length > 1) yield `${id} had ${length} running handlers at ${at}`;
    for (const [group, { length }] of grouped(holding, ({ job }) => textOf(job.content, 'group')))
      if (group !== '' && length > groupConcurrency) yield `group ${group} had ${length} handlers at ${at}`;
  }
}

/** Checks that `guard()` holds at the revisions at which its delivery has the job, and at no others. */
function* guards({ changes, entries }: JobsEvidence, claims: Claims): Generator<string> {
  const isHeld = (facts: Facts, revision: number): boolean => {
    const lifetime = claims.get(deliveryIn(facts))?.claim.lifetime;
    return lifetime !== undefined && existsAt(lifetime, revision);
  };
  for (const { key, value, revision } of changes)
    if (key === guardedKey && !isHeld(parseFacts(value), revision))
      yield `the guard of ${value} held at revision ${revision}, without its claim`;
  for (const { what, facts } of notesOf(entries))
    if (what === 'guard failed' && isHeld(facts, numberOf(facts, 'revision')))
      yield `the guard of ${deliveryIn(facts)} failed at revision ${numberOf(facts, 'revision')}, during its claim`;
}

function deliveryIn(facts: Facts): string {
  return `${textOf(facts, 'id')} ${numberOf(facts, 'token')}`;
}
