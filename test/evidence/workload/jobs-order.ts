import { numberOf, textOf } from '../history/facts.js';
import { aftereffectsMs, healedAt, type InjectedFaults } from '../history/injected-faults.js';
import type { QueueCall } from '../history/models/fifo.js';
import type { Lifetime } from '../history/lifetimes.js';
import { queuePatterns } from '../history/queue-patterns.js';
import type { Entry, Operation, Violation } from '../history/record.js';
import type { Timed } from '../history/wgl.js';
import type { JobsEvidence } from './check-jobs.js';
import { byTag, type Phase, type StoredClaim, type StoredJob } from './stored-jobs.js';
import { grouped } from './grouped.js';

/** Once the faults have stopped, a ready job must reach a waiting worker within this time. */
const wakeUpMs = 2_000;

/** A periodic resync follows within 25 s, and a mirror then waits for a second before it reloads. */
export const resyncMs = 26_000;

/** In a simulation, one clock runs at most 25% faster than another, counted from the start of the run. */
const usualDrift = 0.25;
/** Clocks are read in whole milliseconds, and are continually adjusted by small amounts. */
const roundingMs = 2;

/** I5 and I9: checks the order and timing of claims. */
export function checkOrder(evidence: JobsEvidence): Violation[] {
  return [
    ...[overtaken, shuffled, lessUrgent, notEmpty].flatMap((check) => check(evidence)).map(rule('I5 order')),
    ...tooEarly(evidence).map(rule('I5 delay')),
    ...checkGroups(evidence),
    ...[...notWoken(evidence), ...tooLate(evidence)].map(rule('I9')),
  ];
}

export function checkGroups(evidence: JobsEvidence): Violation[] {
  return [...groupsAtOnce(evidence), ...interleaved(evidence)].map(rule('I5 group'));
}

/** Returns the period that a job's first offer or claim starts. Format 2 keeps the order only up to the offers. */
function firstDispatch({ offers = [], claims }: StoredJob): Lifetime | undefined {
  const [offer, claim] = [offers[0], claims[0]?.lifetime];
  return offer && offer.createRevision < (claim?.createRevision ?? Infinity) ? offer : claim;
}

function rule(name: string): (what: string) => Violation {
  return (what) => ({ rule: name, what });
}

/**
 * Checks that each lane is a FIFO queue. If one enqueue resolved before another with the same priority
 * started, its job is dispatched earlier.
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
      const enqueueCall = created.get(job.id);
      const isDelayed = job.phases[0]?.kind === 'delayed' || job.phases[0]?.kind === 'held';
      // If an id was reused, it is not known which of its jobs this call enqueued.
      if (!enqueueCall || isDelayed || ids.get(job.id)?.length !== 1) return [];
      const { client, invokedAt: from, returnedAt: to } = enqueueCall;
      const enqueue: Timed<QueueCall> = { client, from, to, call: { kind: 'enqueue', id: job.tag } };
      const at = firstDispatch(job)?.createdAt;
      if (at === undefined) return job.cancelledAt === undefined ? [enqueue] : [];
      return [enqueue, { client: '', from: at, to: at, call: { kind: 'dequeue', id: job.tag } }];
    });
    return queuePatterns(calls).map(({ what }) => what);
  });
}

/** Checks that the jobs of a batch are stored atomically and claimed in order. */
function shuffled({ jobs, operations }: JobsEvidence): string[] {
  const tags = byTag(jobs);
  const batched = operations.filter(({ input }) => input['batch'] !== undefined);
  return [...grouped(batched, ({ input }) => textOf(input, 'batch'))].flatMap(([batch, calls]) => {
    const own = calls.map(({ input }) => tags.get(textOf(input, 'tag'))?.[0]);
    const claimed = own.flatMap((job) => (job && firstDispatch(job)?.createRevision) ?? []);
    const isAtomic = new Set(own.map((job) => job?.body.createRevision)).size === 1;
    if (isAtomic && claimed.every((token, i) => token >= (claimed[i - 1] ?? 0))) return [];
    return [`${batch} was enqueued ${isAtomic ? 'atomically, but claimed out of order' : 'in parts'}`];
  });
}

/** Checks that a non-waiting `receive` that found no job did not miss a ready job. */
function notEmpty({ jobs, operations, pauses, faults, lagMs = 0 }: JobsEvidence): string[] {
  return operations.flatMap((operation) => {
    if (operation.output['isEmpty'] !== true) return [];
    const { client, invokedAt, returnedAt } = faults.backdate(operation);
    const overlaps = ({ createdAt, deletedAt }: Lifetime): boolean =>
      createdAt < returnedAt && deletedAt > invokedAt;
    if (pauses.some(overlaps)) return [];
    const isReady = ({ kind, lifetime }: Phase): boolean =>
      kind === 'ready' && lifetime.createdAt < invokedAt && lifetime.deletedAt > returnedAt + lagMs;
    const missed = jobs.find(({ phases }) => phases.some(isReady));
    return missed ? [`${client} found no job at ${returnedAt}, although ${missed.tag} was ready`] : [];
  });
}

/**
 * Checks that a worker does not receive a job while a higher-priority job that was ready before its call is
 * still waiting.
 */
function lessUrgent({ jobs, operations, faults }: JobsEvidence): string[] {
  const claimants = new Map<string, { readonly job: StoredJob; readonly at: number }>();
  const found: string[] = [];
  for (const job of jobs)
    for (const { token, lifetime } of job.claims)
      claimants.set(`${job.id} ${token}`, { job, at: lifetime.createdAt });
  const previous = new Map<string, Operation>();
  for (const operation of operations) {
    if (operation.call !== 'receive' || operation.input['isHandler']) continue;
    const before = previous.get(operation.client);
    previous.set(operation.client, operation);
    // A claim that was in flight for an earlier, abandoned call may be delivered to this call.
    if (before && before.output['id'] === undefined) continue;
    const token = numberOf(operation.output, 'token');
    const claimed = claimants.get(`${textOf(operation.output, 'id')} ${token}`);
    if (!claimed) continue;
    const priority = numberOf(claimed.job.content, 'priority');
    const { invokedAt } = faults.backdate(operation);
    const waited = jobs.find(
      ({ content, phases, offers = [] }) =>
        numberOf(content, 'priority') > priority &&
        !offers.some(({ createRevision, deletedAt }) => createRevision <= token && deletedAt > invokedAt) &&
        phases.some(
          ({ kind, lifetime }) =>
            kind === 'ready' && lifetime.createdAt < invokedAt && lifetime.deleteRevision > token,
        ),
    );
    if (waited)
      found.push(`${claimed.job.tag} was claimed (${token}) ahead of ${waited.tag}, which is more urgent`);
  }
  return found;
}

/**
 * Checks that no delayed job is ready too early by the producers' and workers' clocks, which differ by
 * their rates and jumps.
 */
function tooEarly({ jobs, operations, entries, faults, clockDrift = usualDrift }: JobsEvidence): string[] {
  const startedAt = entries[0]?.at ?? 0;
  const delayedCalls = operations.filter(({ input }) => numberOf(input, 'delayMs') > 0);
  const enqueues = grouped(
    operations.filter(({ call }) => call === 'enqueue'),
    ({ input }) => textOf(input, 'tag'),
  );
  const nacks = new Map(
    delayedCalls
      .filter(({ call }) => call === 'nack')
      .map((each) => [`${textOf(each.input, 'id')} ${numberOf(each.input, 'token')}`, each]),
  );
  return jobs.flatMap(({ id, tag, phases, claims, body }) =>
    phases.flatMap(({ kind, lifetime }) => {
      const claim = claims.find(
        ({ lifetime: { deleteRevision } }) => deleteRevision === lifetime.createRevision,
      );
      const enqueueCall =
        lifetime.createRevision === body.createRevision ? enqueues.get(tag)?.[0] : undefined;
      const cause = claim ? nacks.get(`${id} ${claim.token}`) : enqueueCall;
      const delayMs = cause ? numberOf(cause.input, 'delayMs') : 0;
      const isCanceled = kind === 'delayed' && lifetime.deleteRevision === body.deleteRevision;
      if (!cause || !(delayMs > 0) || isCanceled) return [];
      const due = cause.invokedAt + delayMs;
      // The delay may already have elapsed when the job is stored.
      const passedAt = kind === 'delayed' ? lifetime.deletedAt : lifetime.createdAt;
      const errorMs = roundingMs + (due - startedAt) * clockDrift + skewMs(faults, passedAt);
      if (passedAt >= due - errorMs) return [];
      return [`${tag} had a delay of ${delayMs} ms from ${cause.invokedAt}, but was ready at ${passedAt}`];
    }),
  );
}

/** Checks that at most `groupConcurrency` jobs of a group are running or ready at a time. */
function groupsAtOnce({ jobs, groupConcurrency }: JobsEvidence): string[] {
  const found: string[] = [];
  const own = jobs.filter(({ content }) => content['group'] !== undefined);
  for (const group of grouped(own, ({ content }) => textOf(content, 'group')).values()) {
    const busy = group
      .flatMap(({ tag, phases }) => phases.map((phase) => ({ tag, ...phase })))
      .filter(({ kind }) => kind === 'ready' || kind === 'active')
      .sort((a, b) => a.lifetime.createRevision - b.lifetime.createRevision);
    busy.forEach(({ tag, lifetime }, i) => {
      const others = busy
        .slice(0, i)
        .filter((each) => each.lifetime.deleteRevision > lifetime.createRevision && each.tag !== tag);
      const before = others[groupConcurrency - 1];
      if (before)
        found.push(
          `${tag} was admitted at revision ${lifetime.createRevision} before ${before.tag} finished`,
        );
    });
  }
  return found;
}

/** With `strictGroupOrder`, checks that no job of a group is claimed between another's first claim and its end. */
function interleaved({ jobs, strictGroupOrder }: JobsEvidence): string[] {
  const own = strictGroupOrder ? jobs.filter(({ content }) => content['group'] !== undefined) : [];
  return own.flatMap(({ tag, content, body, claims: [first] }) => {
    const isDuring = ({ token }: StoredClaim): boolean =>
      token >= (first?.token ?? Infinity) && token < body.deleteRevision;
    const other = own.find(
      (each) =>
        each.body !== body && each.content['group'] === content['group'] && each.claims.some(isDuring),
    );
    return other ? [`${other.tag} was claimed before ${tag}, which had started, finished`] : [];
  });
}

/**
 * Checks that no worker waits while a job is ready, once the faults have stopped. A worker that crashed or
 * lost its session does not count as waiting.
 */
function notWoken({ jobs, operations, entries, ttlMs, pauses, maxRunning, faults }: JobsEvidence): string[] {
  const recoveredAt = recoveryOf(entries, ttlMs, faults);
  const claims =
    maxRunning < Infinity ? jobs.flatMap((job) => job.claims.map(({ lifetime }) => lifetime)) : [];
  const blockers = [...pauses, ...claims];
  const waits = operations.filter(
    ({ call, outcome, returnedAt }) =>
      call === 'receive' && outcome !== 'unknown' && returnedAt > recoveredAt,
  );
  return waits.flatMap(({ client, invokedAt, returnedAt }) =>
    jobs.flatMap(({ tag, phases }) =>
      phases
        .filter(({ kind, lifetime }) => {
          const end = Math.min(returnedAt, lifetime.deletedAt);
          const freed = blockers.filter(({ createdAt }) => createdAt < end).map(({ deletedAt }) => deletedAt);
          const from = Math.max(recoveredAt, invokedAt, lifetime.createdAt, ...freed);
          return kind === 'ready' && end > from + wakeUpMs;
        })
        .map(
          ({ lifetime }) =>
            `${client} waited from ${invokedAt} to ${returnedAt}, although ${tag} was ready from ${lifetime.createdAt} to ${lifetime.deletedAt}`,
        ),
    ),
  );
}

/** Checks that a delayed job is ready soon after its due time, once the faults have stopped. */
function tooLate({
  jobs,
  operations,
  entries,
  ttlMs,
  faults,
  clockDrift = usualDrift,
  lagMs = 0,
}: JobsEvidence): string[] {
  const startedAt = entries[0]?.at ?? 0;
  const recoveredAt = recoveryOf(entries, ttlMs, faults);
  // Without a worker, no process promotes a job.
  const stoppedAt = operations.findLast(({ call }) => call === 'receive')?.invokedAt ?? Infinity;
  return jobs.flatMap(({ tag, content, phases, body }) => {
    // `enqueuedAt` is no later than the write, so the job is really due at the computed time or sooner.
    const wallAhead = numberOf(content, 'enqueuedAt') - body.createdAt;
    return phases.flatMap(({ kind, lifetime, dueAt = dueIn(lifetime.key) }) => {
      if (kind !== 'delayed') return [];
      const due = dueAt - wallAhead;
      const end = lifetime.deletedAt < Infinity ? lifetime.deletedAt : stoppedAt;
      const skewed = due + skewMs(faults, end);
      if (skewed === Infinity) return []; // a real cluster does not record the size of a jump
      return end <= Math.max(recoveredAt, skewed + (skewed - startedAt) * clockDrift) + wakeUpMs + lagMs
        ? []
        : [`${tag} was due at ${due}, and was ready at ${lifetime.deletedAt}`];
    });
  });
}

/** Returns when the faults have no more effects. The lease of a lost worker expires within its TTL plus 1.5 s. */
function recoveryOf(entries: readonly Entry[], ttlMs: number, faults: InjectedFaults): number {
  const healed = healedAt(entries);
  return Math.max(
    healed + Math.max(aftereffectsMs, ttlMs + 1_500),
    Math.min(healed, faults.dropsEventsUntil()) + resyncMs,
  );
}

/** Returns how far jumps may have moved two wall clocks apart. Any process may run maintenance, so all jumps count. */
function skewMs(faults: InjectedFaults, at: number): number {
  return faults.wallJumpsUntil(at).reduce((sum, ms) => sum + Math.abs(ms), 0);
}

/** Returns the due time in a delayed job's key, by the wall clock of the client that wrote it. */
function dueIn(key: string): number {
  return parseInt(/\/delayed\/([0-9a-f]+)\//.exec(key)?.[1] ?? '', 16);
}
