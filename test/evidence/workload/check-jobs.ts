import { QueueLayout } from '../../../src/queue/model/keys.js';
import { numberOf, parseFacts, textOf } from '../history/facts.js';
import { InjectedFaults, restored } from '../history/injected-faults.js';
import { checkDelivery } from '../history/invariants/delivery.js';
import { checkUnexpectedErrors } from '../history/invariants/reasons.js';
import { existsAt, type Lifetime, lifetimesOf } from '../history/lifetimes.js';
import { controlIn } from '../history/limits/stored-limits.js';
import { permitLossesIn } from '../history/lost-permits.js';
import { type Note, notesOf, operationsOf, type Operation, type Violation } from '../history/record.js';
import { checkHandlers } from './check-handlers.js';
import { leakedKeys } from './check-lists.js';
import { surviving, unnoticedLosses } from './check-restore.js';
import { starvation } from './check-starvation.js';
import { grouped } from './grouped.js';
import { checkGroups, checkOrder } from './jobs-order.js';
import { byTag, type StoredJob, storedJobs } from './stored-jobs.js';
import type { Evidence } from './workload.js';

/** The name of a queue and the options that it was created with. */
export interface JobsOptions {
  readonly queue: string;
  readonly keepMs: number;
  readonly attempts?: number;
  readonly maxCrashes?: number;
  readonly maxRunning?: number;
  readonly groupConcurrency?: number;
  readonly strictGroupOrder?: boolean;
}

/** The input of the queue checkers. */
export interface JobsEvidence extends Evidence, Required<JobsOptions> {
  readonly operations: readonly Operation[];
  readonly jobs: readonly StoredJob[];
  /** The periods during which the queue was paused. */
  readonly pauses: readonly Lifetime[];
  readonly faults: InjectedFaults;
}

/** Checks I5, I8 and I9 for a queue that was drained as far as possible at the end of the run. */
export function checkJobs(
  evidence: Evidence,
  { attempts = 3, maxCrashes = 3, maxRunning = Infinity, ...options }: JobsOptions,
): Violation[] {
  const { entries, changes, namespace } = evidence;
  const { queue, groupConcurrency = 1, strictGroupOrder = false } = options;
  const jobs = storedJobs(changes, namespace, queue);
  const tags = byTag(jobs);
  const operations = operationsOf(entries)
    .filter(({ on }) => on === queue)
    .map((operation) => normalized(operation, tags));
  const lifetimes = lifetimesOf(changes);
  const { prefix } = new QueueLayout(namespace, queue);
  const pauses = lifetimes.filter(
    ({ key }) => key.startsWith(prefix) && controlIn(key.slice(prefix.length)) === 'paused',
  );
  const limits = { attempts, maxCrashes, maxRunning, groupConcurrency, strictGroupOrder };
  const faults = new InjectedFaults(entries);
  const all: JobsEvidence = { ...evidence, ...options, ...limits, operations, jobs, pauses, faults };
  const restore = notesOf(entries).find(({ what }) => what === restored);
  if (!restore)
    return [...checkHistory(all, lifetimes, [enqueues, ends, cancels, reportedOutcomes]), ...checkOrder(all)];
  return [
    ...checkHistory(surviving(all, restore), lifetimes, [() => survivors(all, restore)]),
    ...checkGroups(all),
    ...unnoticedLosses(all, restore).map((what) => ({ rule: 'handlers', what })),
  ].map(({ rule, what }) => ({ rule, what: `${what}, in a run with a restore` }));
}

/** Runs the checks that hold with and without a restore. @param more further checks of I5 */
function checkHistory(
  all: JobsEvidence,
  lifetimes: readonly Lifetime[],
  more: readonly ((evidence: JobsEvidence) => Iterable<string>)[],
): Violation[] {
  const { jobs, namespace, queue, operations } = all;
  const listedClaims = jobs.flatMap(({ id, claims }) =>
    claims.flatMap(({ lifetime }) => (lifetime.key.includes('/live/') ? [[id, lifetime] as const] : [])),
  );
  const problems = [phases, deliveries, running, waits, ...more, leftOver].flatMap((check) => [
    ...check(all),
  ]);
  return [
    ...checkDelivery({ namespace, queue, operations, lifetimes, listedClaims }),
    ...problems.map((what) => ({ rule: 'I5', what })),
    ...checkHandlers(all),
    ...starvation(all).map((what) => ({ rule: 'starvation', what })),
    ...leakedKeys(all).map((what) => ({ rule: 'leak', what })),
    ...checkUnexpectedErrors(operations),
  ];
}

/** Normalizes an operation for the checkers. */
function normalized(operation: Operation, tags: ReadonlyMap<string, readonly StoredJob[]>): Operation {
  const { call, input, output, error } = operation;
  // The request is retried in the background until etcd is no longer over quota.
  if ((call === 'ack' || call === 'nack') && error === 'RESOURCE_EXHAUSTED')
    return { ...operation, outcome: 'unknown' };
  if (call !== 'enqueue') return operation;
  // A client that passed no id may never have learned the id of its job.
  const tag = textOf(input, 'id');
  const id = textOf(output, 'id') || (tags.get(tag)?.[0]?.id ?? tag);
  return { ...operation, input: { ...input, id, tag } };
}

/**
 * Checks that a job is in exactly one phase at each revision, and that a running job has at most one worker.
 */
function* phases({ jobs }: JobsEvidence): Generator<string> {
  for (const { tag, body, phases: all, claims } of jobs) {
    let free = body.createRevision;
    for (const { kind, lifetime } of all) {
      if (lifetime.createRevision !== free)
        yield `${tag} has no state or two states from revision ${free} (${kind})`;
      free = lifetime.deleteRevision;
      if (kind !== 'active') continue;
      const own = claims.filter(
        ({ token }) => lifetime.createRevision <= token && token < lifetime.deleteRevision,
      );
      if (own.length !== 1 || own[0]?.token !== lifetime.createRevision)
        yield `${tag} has ${own.length} claims at revision ${lifetime.createRevision}`;
      if (own.some((claim) => claim.lifetime.deleteRevision > lifetime.deleteRevision))
        yield `${tag} has a claim but is not running at revision ${lifetime.deleteRevision}`;
    }
    if (free !== body.deleteRevision) yield `${tag} has no state from revision ${free}`;
  }
}

/** Checks that every stored job was requested, and that every confirmed job is stored once. */
function* enqueues({ jobs, operations, faults, keepMs, lagMs = 0 }: JobsEvidence): Generator<string> {
  const stored = byTag(jobs);
  const calls = grouped(
    operations.filter(({ call }) => call === 'enqueue'),
    ({ input }) => textOf(input, 'tag'),
  );
  for (const tag of stored.keys()) if (!calls.has(tag)) yield `${tag} is stored, but no client enqueued it`;
  for (const [tag, own] of calls) {
    const lifetimes = stored.get(tag) ?? [];
    if (lifetimes.length > 0 && own.every(({ outcome }) => outcome === 'no'))
      yield `${tag} is stored, but its enqueue reported no effect`;
    const confirmed = own.filter(({ outcome }) => outcome === 'ok');
    for (const { output, returnedAt } of confirmed)
      if (
        !lifetimes.some(({ id, body }) => id === textOf(output, 'id') && body.createdAt <= returnedAt + lagMs)
      )
        yield `${tag} was confirmed, but is not stored`;
    const created = confirmed.filter(({ output }) => output['created'] === true).length;
    if (created > lifetimes.length)
      yield `${tag} was reported as created ${created} times, but stored ${lifetimes.length} times`;
    if (lifetimes.slice(1).every(({ isRetriedDeadLetter }) => isRetriedDeadLetter)) continue;
    if (own.some(({ input }) => input['idempotent'] === false))
      yield `${tag} was stored ${lifetimes.length} times`;
    for (const [i, { body, isRetriedDeadLetter }] of lifetimes.entries()) {
      const last = lifetimes[i - 1];
      if (!last || isRetriedDeadLetter || last.hasFreeId || isForgotten(last, faults, body.createdAt))
        continue;
      const before = last.body.deletedAt;
      if (body.createdAt < before + keepMs - lagMs)
        yield `${tag} was stored again ${body.createdAt - before} ms after it finished`;
    }
  }
}

/** Checks that a restore loses only the jobs that its snapshot lacks, and that no job vanishes afterwards. */
function* survivors({ jobs, operations }: JobsEvidence, { at, facts }: Note): Generator<string> {
  const stored = byTag(jobs);
  const calls = grouped(operations, ({ input }) => textOf(input, 'id'));
  for (const { call, outcome, input, invokedAt, returnedAt } of operations) {
    const isKept = returnedAt < numberOf(facts, 'savedAt') || invokedAt > at;
    if (call === 'enqueue' && outcome === 'ok' && isKept && !stored.has(textOf(input, 'tag')))
      yield `${textOf(input, 'tag')} was confirmed, but is not stored`;
  }
  for (const { id, tag, ended, claims } of jobs) {
    const own = calls.get(id) ?? [];
    const isAcked = own.some(({ call, input }) => call === 'ack' && input['token'] === claims.at(-1)?.token);
    if (ended && ended !== 'dead' && !isAcked && !own.some(({ call }) => call === 'cancel'))
      yield `${tag} was deleted without an ack`;
  }
}

/** Checks whether a job finished over quota without an outcome, or a fault has revoked that outcome by `now`. */
function isForgotten(
  { body, phases: all, remembered }: StoredJob,
  faults: InjectedFaults,
  now: number,
): boolean {
  if (body.deletedAt > now) return false;
  if (!remembered)
    return faults.mayBeOverQuota({ from: all.at(-1)?.lifetime.createdAt ?? 0, to: body.deletedAt });
  const { deletedAt } = remembered;
  return deletedAt <= now && faults.mayHaveRevoked({ from: deletedAt, to: deletedAt });
}

/** Returns the ids of the jobs that a job waited for. */
function dependenciesOf({ phases: all }: StoredJob): string[] {
  const held = all.find(({ kind }) => kind === 'held')?.lifetime.versions[0]?.value ?? '';
  const { after = [] } = parseFacts(held) as { readonly after?: readonly { readonly id: string }[] };
  return after.map(({ id }) => id);
}

/**
 * Checks that each delivery matches the stored job, and that its attempt number counts the earlier attempts.
 */
function* deliveries({ jobs, operations, lagMs = 0 }: JobsEvidence): Generator<string> {
  const lifetimes = grouped(jobs, ({ id }) => id);
  const failed = new Set(
    operations
      .filter(({ call, input }) => call === 'nack' && input['how'] !== 'return')
      .map(({ input }) => `${textOf(input, 'id')} ${numberOf(input, 'token')}`),
  );
  for (const { call, client, output, invokedAt, returnedAt } of operations) {
    if (call !== 'receive' || output['id'] === undefined) continue;
    const [id, token, attempt] = [
      textOf(output, 'id'),
      numberOf(output, 'token'),
      numberOf(output, 'attempt'),
    ];
    const job = lifetimes.get(id)?.find(({ claims }) => claims.some((claim) => claim.token === token));
    if (!job) continue; // judgeDelivery reports this
    const what = `${job.tag} (token ${token}, to ${client} at ${returnedAt})`;
    if (job.tag !== textOf(output, 'tag')) yield `${what} was delivered as ${textOf(output, 'tag')}`;
    const before = job.claims.filter((claim) => claim.token < token);
    const counted = before.filter(({ end, token: own }) => end === 'lost' || failed.has(`${id} ${own}`));
    if (attempt !== 1 + counted.length)
      yield `${what} was delivered as attempt ${attempt}, after ${counted.length} that had failed`;
    if (before.some(({ lifetime }) => lifetime.deletedAt > returnedAt + lagMs))
      yield `${what} was delivered while another worker had it, since ${invokedAt}`;
  }
}

/** Checks that a job is either finished by its worker, or dead-lettered after too many failures. */
function* ends({ jobs, operations, faults, changes, attempts, maxCrashes }: JobsEvidence): Generator<string> {
  const interrupted = changes.flatMap(({ key }) => key.split('/interrupted/')[1] ?? []);
  const nacks = grouped(
    operations.filter(({ call }) => call === 'nack'),
    ({ input }) => `${textOf(input, 'id')} ${numberOf(input, 'token')}`,
  );
  const received = new Set(
    operations
      .filter(({ call }) => call === 'receive')
      .map(({ output }) => `${textOf(output, 'id')} ${numberOf(output, 'token')}`),
  );
  for (const job of jobs) {
    const { id, tag, claims, body, remembered, cancelledAt } = job;
    const how = ({ token }: { readonly token: number }): string =>
      textOf(nacks.get(`${id} ${token}`)?.[0]?.input ?? {}, 'how');
    const failures = claims.filter(
      (claim) => how(claim) !== 'return' && how(claim) !== '' && claim.end !== 'lost',
    );
    const sinceFailure = claims.filter(({ token }) => token > (failures.at(-1)?.token ?? 0));
    const crashes = sinceFailure.filter(({ end }) => end === 'lost').length;
    // A claim may be on a lease extension, so only the running job names its session.
    const isInterrupted = ({ token }: { readonly token: number }): boolean => {
      const run = job.phases.findLast(({ lifetime }) => lifetime.createRevision <= token);
      return interrupted.includes(textOf(parseFacts(run?.lifetime.versions[0]?.value ?? ''), 'session'));
    };
    // A job may also be postponed, which looks like a release, and a marker may come too late.
    const certainCrashes = claims
      .slice(claims.findLastIndex(({ end }) => end === 'moved') + 1)
      .filter((claim) => claim.end === 'lost' && !isInterrupted(claim)).length;
    const isPermanent = failures.some((claim) => how(claim) === 'fail');
    const isDead = remembered?.key.includes('/dead/') ?? false;
    const isUnproven = (other: StoredJob): boolean =>
      dependenciesOf(job).includes(other.id) && isForgotten(other, faults, body.deletedAt);
    if (isDead && claims.length === 0 && jobs.some(isUnproven)) continue;
    if (isDead && !isPermanent && failures.length < attempts && crashes < maxCrashes)
      yield `${tag} is a dead letter after ${failures.length} failures and ${crashes} crashes`;
    const isCancelled = cancelledAt !== undefined;
    if (
      !isDead &&
      !isCancelled &&
      (failures.length >= attempts || certainCrashes > maxCrashes || isPermanent)
    )
      yield `${tag} is not a dead letter after ${failures.length} failures and ${crashes} crashes`;
    if (body.deleteRevision < Infinity && claims.at(-1)?.end !== 'done' && !isDead && !isCancelled)
      yield `${tag} was deleted at revision ${body.deleteRevision}, but is neither completed nor dead`;
    for (const claim of claims) {
      const key = `${id} ${claim.token}`;
      if (claim.end === 'moved' && received.has(key) && !nacks.has(key))
        yield `${tag} was taken from its worker (token ${claim.token})`;
      const nack = nacks.get(key)?.[0];
      if (nack?.outcome === 'ok' && claim.end !== 'moved' && claim.end !== 'dead' && !isCancelled)
        yield `${tag} was nacked under token ${claim.token}, but its claim is ${claim.end}`;
      if (nack?.outcome === 'no' && nack.error === 'HOLD_LOST' && claim.end !== 'lost')
        yield `the nack of ${tag} under token ${claim.token} failed, but its claim is ${claim.end}`;
    }
  }
}

/**
 * Checks that a job is canceled only on request and is not retried afterwards, and that `cancel` returns a
 * true result.
 */
function* cancels({ jobs, operations, lagMs = 0 }: JobsEvidence): Generator<string> {
  const calls = operations.filter(({ call }) => call === 'cancel');
  for (const { id, tag, cancelledAt = Infinity, phases: all } of jobs) {
    if (all.some(({ lifetime }) => lifetime.createRevision > cancelledAt))
      yield `${tag} was retried although it was cancelled at revision ${cancelledAt}`;
    if (cancelledAt < Infinity && calls.every(({ input, outcome }) => input['id'] !== id || outcome === 'no'))
      yield `${tag} was cancelled without a request`;
  }
  for (const { input, output, outcome, invokedAt, returnedAt } of calls) {
    if (outcome !== 'ok') continue;
    const own = jobs.filter(({ id }) => id === input['id']);
    const exists = own.some(({ body }) => body.createdAt < invokedAt && body.deletedAt > returnedAt + lagMs);
    if (output['state'] === undefined ? exists : own.every(({ cancelledAt }) => cancelledAt === undefined))
      yield `${textOf(input, 'id')} was not cancelled at ${returnedAt}, but ${textOf(output, 'state') || 'there'}`;
  }
}

/**
 * Checks that at most `maxRunning` jobs run at a time, and that no job is claimed while the queue is paused.
 */
function* running({ jobs, pauses, maxRunning, changes, namespace, queue }: JobsEvidence): Generator<string> {
  const lostAt = permitLossesIn(changes, new QueueLayout(namespace, queue).prefix);
  const runsAt = (claim: Lifetime, at: number): boolean => existsAt(claim, at) && at < lostAt(claim.lease);
  const claims = jobs.flatMap(({ tag, claims: own }) => own.map(({ lifetime }) => ({ tag, lifetime })));
  for (const { tag, lifetime } of claims) {
    const { createRevision: at } = lifetime;
    if (pauses.some((pause) => existsAt(pause, at)))
      yield `${tag} was claimed at revision ${at}, while the queue was paused`;
    const count = maxRunning < Infinity ? claims.filter((each) => runsAt(each.lifetime, at)).length : 1;
    if (count > maxRunning) yield `${count} ran at revision ${at}`;
  }
}

/** Checks that a wait for a job survives the loss of the session and outages of etcd. */
function* waits({ operations }: JobsEvidence): Generator<string> {
  for (const { call, client, error = '', returnedAt } of operations)
    if (call === 'receive' && /^(?:SESSION_LOST|UNAVAILABLE|OUTCOME_UNKNOWN)$/.test(error))
      yield `${client} waited for a job, and got ${error} at ${returnedAt}`;
}

/**
 * Checks that `waitFor` and the event stream report correctly how each job finished, and that each event
 * occurs once.
 */
function* reportedOutcomes({ jobs, operations, entries, queue, faults }: JobsEvidence): Generator<string> {
  for (const { call, outcome, input, output, returnedAt } of operations) {
    if (call !== 'waitFor' || outcome !== 'ok') continue;
    const { id: own, state } = { ...input, ...output };
    // A job that was canceled but completed anyway may leave no record if etcd is over quota.
    const matches = ({ ended, remembered }: StoredJob): boolean =>
      ended === state || (ended === 'cancelled' && !remembered && state === 'completed');
    if (!jobs.some((job) => job.id === own && matches(job)))
      yield `${textOf(input, 'id')} was reported as ${textOf(output, 'state')} at ${returnedAt}`;
  }
  const ended = jobs.map(({ id, ended: how, body }) => ({ at: body.deleteRevision, what: `${how} ${id}` }));
  const notes = notesOf(entries).filter(({ on, what }) => on === queue && what.startsWith('event: '));
  for (const [client, own] of grouped(notes, (note) => note.client)) {
    if (own.some(({ what }) => what === 'event: missed')) continue;
    const all = own.map(({ what, facts }) => {
      return {
        at: numberOf(facts, 'revision'),
        what: `${what.slice('event: '.length)} ${textOf(facts, 'id')}`,
      };
    });
    const reported = all.filter(({ what }) => /^(?:completed|cancelled|dead) /.test(what));
    // A stream omits the events that etcd drops.
    const isDue = (end: (typeof ended)[number]): boolean =>
      faults.dropsEventsUntil() < 0 || reported.some(({ at, what }) => at === end.at && what === end.what);
    const both = [...reported, ...ended.filter(isDue)]
      .filter(({ at }) => at > (all[0]?.at ?? 0) && at < (all.at(-1)?.at ?? 0))
      .map(({ at, what }) => `${what} at revision ${at}`);
    const mismatch = both.find((each) => both.filter((other) => other === each).length !== 2);
    if (mismatch !== undefined) yield `${client} received a false event or missed one: ${mismatch}`;
  }
}

/** I8: checks that no job remains at the end, except delayed jobs that a clock jump has postponed. I9 bounds that. */
function* leftOver({ jobs, faults }: JobsEvidence): Generator<string> {
  for (const { tag, body, phases: all } of jobs) {
    const last = all.at(-1);
    if (body.deleteRevision < Infinity || last === undefined) continue;
    if (last.kind !== 'delayed' || faults.wallJumpsUntil(Infinity).length === 0)
      yield `${tag} is left over: ${last.kind}`;
  }
}
