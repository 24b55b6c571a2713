import { numberOf, textOf } from '../history/facts.js';
import type { QueueCall } from '../history/models/fifo.js';
import type { Life } from '../history/lives.js';
import { queuePatterns } from '../history/queue-patterns.js';
import type { Operation, Violation } from '../history/record.js';
import type { Timed } from '../history/wgl.js';
import type { JobsEvidence } from './jobs-judge.js';
import { byTag, type Place, type StoredJob } from './stored-jobs.js';
import { grouped } from './grouped.js';
import { healedAt, isStruck, mayHaveReadStale } from './struck.js';

/** Once the faults have stopped, a ready job must reach a waiting worker within this time. */
const wakeUpMs = 2_000;
/**
 * The time for which faults may have aftereffects, such as lost sessions and requests that await a response.
 */
const recoveryMs = 10_000;

/** In a simulation, one clock runs at most 25% faster than another, counted from the start of the run. */
const usualDrift = 0.25;
/** Clocks are read in whole milliseconds, and are continually adjusted by small amounts. */
const roundingMs = 2;

/** I5 and I9: checks the order and timing of claims. */
export function judgeOrder(evidence: JobsEvidence): Violation[] {
  const isFresh = !mayHaveReadStale(evidence.entries);
  return [
    ...(isFresh ? [overtaken, shuffled, lessUrgent, notEmpty].flatMap((judge) => judge(evidence)) : []).map(
      rule('I5 order'),
    ),
    ...tooEarly(evidence).map(rule('I5 delay')),
    ...groupsAtOnce(evidence).map(rule('I5 group')),
    ...[...notWoken(evidence), ...tooLate(evidence)].map(rule('I9')),
  ];
}

function rule(name: string): (what: string) => Violation {
  return (what) => ({ rule: name, what });
}

/**
 * Checks that each lane is a FIFO queue. If one enqueue resolved before another with the same priority
 * started, its job gets its first claim earlier.
 */
function overtaken({ jobs, operations }: JobsEvidence): string[] {
  const created = new Map<string, Operation>();
  for (const operation of operations)
    if (operation.call === 'enqueue' && operation.output['created'] === true)
      created.set(textOf(operation.output, 'id'), operation);
  const lanes = grouped(
    jobs,
    ({ content }) => `${numberOf(content, 'priority')} ${textOf(content, 'group')}`,
  );
  return [...lanes.values()].flatMap((lane) => {
    const ids = grouped(lane, ({ id }) => id);
    const calls = lane.flatMap((job): Timed<QueueCall>[] => {
      const put = created.get(job.id);
      const isDelayed = job.places[0]?.kind === 'delayed' || job.places[0]?.kind === 'held';
      // If an id was reused, it is not known which of its jobs this call enqueued.
      if (!put || isDelayed || ids.get(job.id)?.length !== 1) return [];
      const { client, invokedAt: from, returnedAt: to } = put;
      const enqueue: Timed<QueueCall> = { client, from, to, call: { kind: 'enqueue', id: job.tag } };
      const at = job.claims[0]?.life.createdAt;
      if (at === undefined) return job.cancelledAt === undefined ? [enqueue] : [];
      return [enqueue, { client: '', from: at, to: at, call: { kind: 'dequeue', id: job.tag } }];
    });
    return queuePatterns(calls).map(({ what }) => what);
  });
}

/** Checks that the jobs of a batch are stored atomically and claimed in order. */
function shuffled({ jobs, operations }: JobsEvidence): string[] {
  const tags = byTag(jobs);
  const together = operations.filter(({ input }) => input['batch'] !== undefined);
  return [...grouped(together, ({ input }) => textOf(input, 'batch'))].flatMap(([batch, calls]) => {
    const its = calls.map(({ input }) => tags.get(textOf(input, 'tag'))?.[0]);
    const taken = its.flatMap((job) => job?.claims[0]?.token ?? []);
    const isTogether = new Set(its.map((job) => job?.body.createRevision)).size === 1;
    if (isTogether && taken.every((token, i) => token >= (taken[i - 1] ?? 0))) return [];
    return [`${batch} was put ${isTogether ? 'together, and taken in another order' : 'in parts'}`];
  });
}

/** Checks that a non-waiting `receive` that found no job did not miss a ready job. */
function notEmpty({ jobs, operations, pauses, lagMs = 0 }: JobsEvidence): string[] {
  return operations.flatMap(({ client, output, invokedAt, returnedAt }) => {
    const overlaps = ({ createdAt, deletedAt }: Life): boolean =>
      createdAt < returnedAt && deletedAt > invokedAt;
    if (output['isEmpty'] !== true || pauses.some(overlaps)) return [];
    const isThere = ({ kind, life }: Place): boolean =>
      kind === 'ready' && life.createdAt < invokedAt && life.deletedAt > returnedAt + lagMs;
    const missed = jobs.find(({ places }) => places.some(isThere));
    return missed
      ? [`${client} was told at ${returnedAt} that there was nothing, and ${missed.tag} was`]
      : [];
  });
}

/**
 * Checks that a worker does not receive a job while a higher-priority job that was ready before its call is
 * still waiting.
 */
function lessUrgent({ jobs, operations }: JobsEvidence): string[] {
  const takers = new Map<number, { readonly job: StoredJob; readonly at: number }>();
  const found: string[] = [];
  for (const job of jobs)
    for (const { token, life } of job.claims) takers.set(token, { job, at: life.createdAt });
  const previous = new Map<string, Operation>();
  for (const operation of operations) {
    if (operation.call !== 'receive') continue;
    const before = previous.get(operation.client);
    previous.set(operation.client, operation);
    // A claim that was in flight for an earlier, abandoned call may be delivered to this call.
    if (before && before.output['id'] === undefined) continue;
    const token = numberOf(operation.output, 'token');
    const taken = takers.get(token);
    if (!taken) continue;
    const priority = numberOf(taken.job.content, 'priority');
    const waited = jobs.find(
      ({ content, places }) =>
        numberOf(content, 'priority') > priority &&
        places.some(
          ({ kind, life }) =>
            kind === 'ready' && life.createdAt < operation.invokedAt && life.deleteRevision > token,
        ),
    );
    if (waited)
      found.push(`${taken.job.tag} was taken (${token}) while ${waited.tag} waited, which is more urgent`);
  }
  return found;
}

/**
 * Checks that no delayed job is ready too early by the producers' and workers' clocks, provided that those
 * differ only in rate.
 */
function tooEarly({ jobs, operations, entries, clockDrift = usualDrift }: JobsEvidence): string[] {
  if (isStruck(entries, 'jumpWall')) return [];
  const begin = entries[0]?.at ?? 0;
  const asked = operations.filter(({ input }) => numberOf(input, 'delayMs') > 0);
  const puts = grouped(
    operations.filter(({ call }) => call === 'enqueue'),
    ({ input }) => textOf(input, 'tag'),
  );
  const nacks = new Map(
    asked
      .filter(({ call }) => call === 'nack')
      .map((each) => [`${textOf(each.input, 'id')} ${numberOf(each.input, 'token')}`, each]),
  );
  return jobs.flatMap(({ id, tag, places, claims, body }) =>
    places.flatMap(({ kind, life }) => {
      const claim = claims.find(({ life: { deleteRevision } }) => deleteRevision === life.createRevision);
      const put = life.createRevision === body.createRevision ? puts.get(tag)?.[0] : undefined;
      const why = claim ? nacks.get(`${id} ${claim.token}`) : put;
      const delayMs = why ? numberOf(why.input, 'delayMs') : 0;
      if (!why || !(delayMs > 0)) return [];
      const due = why.invokedAt + delayMs;
      // The delay may already have elapsed when the job is stored.
      const passedAt = kind === 'delayed' ? life.deletedAt : life.createdAt;
      if (passedAt >= due - roundingMs - (due - begin) * clockDrift) return [];
      return [`${tag} was to wait ${delayMs} ms from ${why.invokedAt}, and did until ${passedAt}`];
    }),
  );
}

/** Checks that at most one job of a group is running or ready at a time. */
function groupsAtOnce({ jobs }: JobsEvidence): string[] {
  const found: string[] = [];
  const its = jobs.filter(({ content }) => content['group'] !== undefined);
  for (const group of grouped(its, ({ content }) => textOf(content, 'group')).values()) {
    const busy = group
      .flatMap(({ tag, places }) => places.map((place) => ({ tag, ...place })))
      .filter(({ kind }) => kind === 'ready' || kind === 'active')
      .sort((a, b) => a.life.createRevision - b.life.createRevision);
    busy.forEach(({ tag, life }, i) => {
      const before = busy[i - 1];
      if (before && before.life.deleteRevision > life.createRevision && before.tag !== tag)
        found.push(`${tag} was let pass at revision ${life.createRevision} while ${before.tag} was`);
    });
  }
  return found;
}

/**
 * Checks that no worker waits while a job is ready, once the faults have stopped. A worker that crashed or
 * lost its session does not count as waiting.
 */
function notWoken({ jobs, operations, entries, pauses, maxRunning }: JobsEvidence): string[] {
  const calm = healedAt(entries) + recoveryMs;
  const claims = maxRunning < Infinity ? jobs.flatMap((job) => job.claims.map(({ life }) => life)) : [];
  const obstacles = [...pauses, ...claims];
  const waits = operations.filter(
    ({ call, outcome, returnedAt }) => call === 'receive' && outcome !== 'unknown' && returnedAt > calm,
  );
  return waits.flatMap(({ client, invokedAt, returnedAt }) =>
    jobs.flatMap(({ tag, places }) =>
      places
        .filter(({ kind, life }) => {
          const end = Math.min(returnedAt, life.deletedAt);
          const freed = obstacles
            .filter(({ createdAt }) => createdAt < end)
            .map(({ deletedAt }) => deletedAt);
          const from = Math.max(calm, invokedAt, life.createdAt, ...freed);
          return kind === 'ready' && end > from + wakeUpMs;
        })
        .map(
          ({ life }) =>
            `${client} waited from ${invokedAt} to ${returnedAt}, and ${tag} was there from ${life.createdAt} to ${life.deletedAt}`,
        ),
    ),
  );
}

/** Checks that a delayed job is ready soon after its due time, once the faults have stopped. */
function tooLate({ jobs, entries, clockDrift = usualDrift, lagMs = 0 }: JobsEvidence): string[] {
  if (isStruck(entries, 'jumpWall')) return [];
  const begin = entries[0]?.at ?? 0;
  const calm = healedAt(entries) + recoveryMs;
  return jobs.flatMap(({ tag, content, places, body }) => {
    // `enqueuedAt` is no later than the write, so the job is really due at the computed time or sooner.
    const wallAhead = numberOf(content, 'enqueuedAt') - body.createdAt;
    return places.flatMap(({ kind, life }) => {
      if (kind !== 'delayed') return [];
      const due = dueIn(life.key) - wallAhead;
      const latest = Math.max(calm, due + (due - begin) * clockDrift) + wakeUpMs + lagMs;
      return life.deletedAt <= latest ? [] : [`${tag} was due at ${due}, and was ready at ${life.deletedAt}`];
    });
  });
}

/** Returns the due time in a delayed job's key, by the wall clock of the client that wrote it. */
function dueIn(key: string): number {
  return parseInt(/\/delayed\/([0-9a-f]+)\//.exec(key)?.[1] ?? '', 16);
}
