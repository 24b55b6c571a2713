/*
 * Recovery returns the *orphans* of a view: the jobs of a run whose worker is gone, and those with the mark `lost`.
 *
 *     if   the run is as mirrored, and its worker's key is gone unless the jobs have the mark
 *     then shorten or delete the run, and return, delay, dead-letter or cancel each job
 *
 * It is not a part of the planner, because it reads bodies, records and interruption markers. It only takes jobs out of
 * runs, so it needs no turn, and every mirror may run it.
 */
import { Cancellation } from '../../base/cancellation.js';
import { isConclaveError } from '../../base/errors.js';
import { sleep } from '../../base/runtime.js';
import { commitExactlyOnce } from '../../core/commit/exactly-once.js';
import { backgroundClient } from '../../core/context/background-client.js';
import type { Session } from '../../core/session/session.js';
import { remove } from '../../store/model/operations.js';
import { readInBatches } from '../../store/read/read-together.js';
import { restartDelayMs } from '../../store/request/retry.js';
import { lossOf, planRecoveries, type Recovery as Loss, reportLoss } from '../maintenance/lost-jobs.js';
import { recentWriterOf } from '../maintenance/maintenance.js';
import type { QueueContext } from '../model/context.js';
import { DeadRetention } from '../model/dead-retention.js';
import { ifReadable } from '../model/if-readable.js';
import { dueTimeOf } from '../model/keys.js';
import { idOf } from '../model/names.js';
import { bodyIn, type JobRun, placeholderBody } from '../model/records.js';
import { transitions } from '../model/table.js';
import { nextRecord } from '../model/transition.js';
import { bodyReads, type WithBody, withBodies } from './bodies.js';
import { forgetOps, ListChange, type ListedJob } from './change.js';
import type { Recovery } from './dispatcher.js';
import { fittingIn } from './planner.js';
import { Pruner } from './pruner.js';
import { namesOf, slice, type Stretch } from './stretch.js';
import type { Run } from './values.js';
import type { Member, QueueView, Stored } from './view.js';

/** The limits of one transaction, in which each dead letter contains the body of its job. */
const maxBytes = 512 * 1024;
const maxJobs = 100;
/** How long to wait for the view to change, or for interruption markers, before checking again. */
const recheckMs = 500;
/** How long to wait before retrying a run whose transaction etcd has rejected. */
const rejectedMs = 60_000;

type StoredRun = Stored<Run> & { readonly createRevision: bigint };

export class RunRecovery implements Recovery {
  isBusy = false;
  readonly #context: QueueContext;
  readonly #session: Session;
  readonly #onIdle: () => void;
  readonly #stop = new Cancellation();
  readonly #pruner: Pruner;
  readonly #retryAt = new WeakMap<StoredRun, number>();
  /** The latest view, and a signal of its next change, while a pass is running or waiting. */
  #running: { view: QueueView; changed: Cancellation } | undefined;

  constructor(context: QueueContext, session: Session, onIdle: () => void) {
    this.#context = { ...context, client: backgroundClient(context.client) };
    this.#session = session;
    this.#onIdle = onIdle;
    this.#pruner = new Pruner(this.#context, session, this.#stop);
  }

  check(view: QueueView): void {
    this.#pruner.check(view);
    if (this.#running) {
      this.#running.view = view;
      this.#running.changed.abort(undefined);
    } else if (view.hasOrphans) {
      void this.#run(view);
    }
  }

  stop(): void {
    this.#stop.abort(undefined);
    this.#running?.changed.abort(undefined);
  }

  /** Never rejects. */
  async #run(first: QueueView): Promise<void> {
    const { runtime } = this.#context.client;
    const running = { view: first, changed: new Cancellation() };
    this.#running = running;
    for (let failures = 0; !this.#stop.aborted && running.view.hasOrphans;) {
      const runs = [...running.view.members.values()]
        .flatMap((member) => orphanedRuns(running.view, member))
        .filter(([, run]) => (this.#retryAt.get(run) ?? 0) <= runtime.now());
      const attempt = failures + 1;
      this.isBusy = true;
      running.changed = new Cancellation();
      runtime.probe('queue.orphans');
      const results = await Promise.allSettled(
        runs
          .slice(0, 16)
          .map(([member, run]) =>
            this.#recover(running.view, member, run).catch((error: unknown) =>
              this.#onError(run, error, attempt),
            ),
          ),
      );
      const failure = results.find((each) => each.status === 'rejected');
      const hasWritten = results.some((each) => each.status === 'fulfilled' && each.value);
      failures = failure && !hasWritten ? failures + 1 : 0;
      this.isBusy = hasWritten;
      if (!hasWritten) this.#onIdle();
      const delayMs =
        failures > 0
          ? restartDelayMs(runtime, failures, failure?.reason, { minMs: 20, maxMs: 1_000, jitter: 'half' })
          : recheckMs;
      const signal = hasWritten ? running.changed : this.#stop;
      await sleep(runtime, delayMs, { signal, background: true }).catch(() => {});
    }
    this.#running = undefined;
    this.isBusy = false;
    this.#onIdle();
  }

  /** Reports a failed recovery, and postpones a run that etcd has rejected. @throws the error */
  #onError(run: StoredRun, error: unknown, attempt: number): never {
    const { client, layout } = this.#context;
    const what = `${layout.title}: maintenance of lost jobs`;
    if (isConclaveError(error, 'INVALID_REQUEST')) this.#retryAt.set(run, client.runtime.now() + rejectedMs);
    if (!this.#stop.aborted) client.reporter.report('conclave:retry', () => ({ what, attempt, error }));
    throw error;
  }

  /** @returns false if all of the run's orphans have to wait for a marker */
  async #recover({ keys }: QueueView, { name: worker, entry }: Member, run: StoredRun): Promise<boolean> {
    const context = this.#context;
    const { client } = context;
    const { by } = run.content;
    const { orphans, rest } = firstOrphans(run.content.stretches, entry === undefined);
    const results = await readInBatches(
      client.store,
      bodyReads(
        keys,
        orphans.map(({ stretch }) => stretch),
      ),
      this.#stop.signal,
    );
    const jobs = withBodies(keys, orphans, results);
    const records = jobs.map(({ job, record }) => ({ id: job.name, record: { ...record, ...by } }));
    const losses = await planRecoveries(
      { ...context, maxCrashes: by.maxCrashes, signal: this.#stop.signal },
      records,
    );
    const change = new ListChange(keys);
    change.isSettlement = true;
    const afterwards: (() => Promise<void> | void)[] = [];
    for (const job of jobs) {
      const loss = losses.get(job.job.name);
      // Steps may have enlarged the body since the claim.
      const bytes = Math.max(job.job.stretch.bytes, job.body?.value.length ?? 0);
      if (!job.body) change.add(...forgetOps(keys, job.job));
      else if (loss && (!loss.isDead || fittingIn(maxBytes, change.bytes, bytes) > 0))
        afterwards.push(await this.#addJob(change, job, { loss, run }));
      else {
        rest.push({ ...job.job.stretch, bytes });
        continue;
      }
      change.add(remove(keys.progressOf(job.job.name, run.createRevision)));
    }
    if (afterwards.length === 0 && jobs.every(({ body }) => body)) return false;
    change.expect(run.key, run.modRevision);
    if (!entry) change.expect(keys.worker(worker), 0n);
    change.rewrite(run.key, { by, stretches: rest });
    const session = this.#session;
    const parts = { ...change.toMove(), hasSessionReceipt: true }; // needs no more permissions than the worker
    const { isDone } = await commitExactlyOnce(session, parts, this.#stop).catch((error: unknown) => {
      if (isConclaveError(error, 'NOT_FOUND')) this.#forgetLeases(jobs, by);
      throw error;
    });
    if (!isDone) return true;
    client.runtime.probe('queue.reclaimed');
    await Promise.all(afterwards.map(async (act) => act()));
    return true;
  }

  /** @returns what to do once the change is applied */
  async #addJob(
    change: ListChange,
    { job, body: kv, record: before }: WithBody<ListedJob>,
    { loss, run }: { readonly loss: Loss; readonly run: StoredRun },
  ): Promise<() => Promise<void> | void> {
    const context = this.#context;
    const { by } = run.content;
    const body = ifReadable(() => bodyIn(kv));
    const at = context.client.runtime.wallNow();
    const writer = recentWriterOf(context);
    if (job.stretch.cancel) {
      const lease = await context.retention.select(body).leaseIfRetained();
      const to = { kind: 'cancelled', at, lease } as const;
      change.finish(job, { from: 'running', body, record: before, to, recent: writer?.next(by.since) });
      return () => writer?.trimSoon();
    }
    const ran = { ...before, workerAttempts: by.workerAttempts };
    const record = nextRecord(transitions.crash, ran, {
      losses: loss.losses,
      failure: { at, error: lossOf(by) },
    });
    // The next claim deals with a body that this version cannot read.
    const isDead = loss.isDead && body !== undefined;
    const retention = isDead ? DeadRetention.of(context, by.keepDeadMs) : undefined;
    const expiry = await retention?.expiry();
    if (isDead) {
      const to = {
        kind: 'dead',
        reason: 'crashed',
        at,
        expiry,
      } as const;
      change.finish(job, { from: 'running', body, record, to, recent: writer?.next(by.since) });
    } else {
      const dueAt = loss.delayMs > 0 ? dueTimeOf(at + loss.delayMs) : undefined;
      // A delayed job would block all of its group's slots, instead of the one that it had.
      const isFirst = dueAt === undefined || by.groupConcurrency === 1;
      change.move(job, {
        record,
        dueAt,
        isFirst,
        keepsPosition: dueAt !== undefined,
        bodyBytes: kv?.value.length,
      });
    }
    const id = idOf(job.name);
    return () => {
      const claim = { key: run.key, fencingToken: run.createRevision };
      reportLoss(context, { id, body: body ?? placeholderBody, record: { ...ran, ...by }, isDead }, claim);
      writer?.trimSoon(); // also the records of the lost worker
      return retention?.afterWrite(id);
    };
  }

  #forgetLeases(jobs: readonly WithBody<ListedJob>[], { keepDeadMs }: JobRun): void {
    DeadRetention.of(this.#context, keepDeadMs)?.forget();
    for (const { body } of jobs) this.#context.retention.select(ifReadable(() => bodyIn(body))).forget();
  }
}

function orphanedRuns(
  { runsWithLosses }: QueueView,
  member: Member,
): readonly (readonly [Member, StoredRun])[] {
  const runs = [...member.runs.values()].filter(({ key }) => !member.entry || runsWithLosses.has(key));
  return runs.map((run) => [member, run]);
}

/** Splits a run into the orphans that fit in one transaction, and the rest. */
function firstOrphans(
  stretches: readonly Stretch[],
  isWorkerGone: boolean,
): { orphans: ListedJob[]; rest: Stretch[] } {
  const orphans: ListedJob[] = [];
  const rest: Stretch[] = [];
  let bytes = 0;
  for (const stretch of stretches) {
    const fitting = Math.min(
      stretch.count,
      maxJobs - orphans.length,
      fittingIn(maxBytes, bytes, stretch.bytes),
    );
    const count = isWorkerGone || stretch.lost ? fitting : 0;
    const names = count > 0 ? namesOf(slice(stretch, 0, count)) : [];
    orphans.push(...names.map((name, i) => ({ name, stretch: slice(stretch, i, i + 1) })));
    if (count < stretch.count) rest.push(slice(stretch, count));
    bytes += count * stretch.bytes;
  }
  return { orphans, rest };
}
