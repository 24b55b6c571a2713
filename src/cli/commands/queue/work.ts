import { convertProcessSignalToExitCode } from 'node:util';
import { stringifyDeep } from '../../../base/json.js';
import { type Delivery, isConclaveError } from '../../../index.js';
import { Queue } from '../../../queue/queue.js';
import { observeQueue } from '../../../queue/read/index.js';
import { integerFrom, parseCount, parseLongDuration, parseRate } from '../../args/option-values.js';
import { defined } from '../../args/option.js';
import { type Command, command } from '../../command.js';
import { describeExit, runChild } from '../../exec/child.js';
import { holdOptions } from '../../exec/hold.js';
import { exitStatus, Failure, oneLine } from '../../failure.js';
import { warn } from '../../io/printing.js';
import { StatusLine } from '../../io/status-line.js';
import { warnRetrying } from '../../retrying.js';
import { Interrupted, type Signals } from '../../signals.js';
import { barOf } from './stat.js';

export const queueWork: Command = command({
  name: 'queue work',
  description: `Run a command for each job.

CMD receives the job's value on stdin: a string as is, any other value as JSON, with a final newline if it has none.
CONCLAVE_JOB_ID contains the job ID, CONCLAVE_JOB_GROUP its group or an empty string, and CONCLAVE_JOB_ATTEMPT the
attempt number, starting at 1.
CONCLAVE_JOB_IS_LAST_ATTEMPT is true if the job has no attempts left after this one, and false otherwise.
CONCLAVE_JOB_SCHEDULE and CONCLAVE_JOB_SCHEDULED_AT contain the name of the job's schedule and the scheduled time in
ISO 8601 format. Both are empty if the job is not from a schedule.
The exit status of CMD determines the outcome:

  0              the job is completed
  65             the job is dead-lettered (see "conclave queue dead")
  anything else  the attempt failed; the job is retried if it has attempts left

A job can run twice, because a worker can be lost after it has done the work. CONCLAVE_FENCING_TOKEN increases with each
delivery of a job. The system that CMD writes to should store the highest token it has seen and reject lower ones.

If the job is canceled, CMD receives SIGTERM and has no deadline to exit. If the claim on the job is lost, CMD receives
SIGTERM, then SIGKILL as soon as another worker could claim the job. If the job times out, CMD receives SIGKILL.

On the first SIGINT, SIGTERM or SIGHUP, conclave stops claiming jobs and waits for running jobs to finish. (Ctrl-C also
reaches CMD.) From then on, a failed attempt is not counted, and its job returns to the queue, even on its last attempt.
The second signal sends SIGTERM to CMD. The third signal kills CMD and exits immediately.`,
  examples: [
    'conclave queue work mails --concurrency 4 -- ./send.sh',
    'conclave queue work mails --until-empty -- ./send.sh',
  ],
  operands: ['NAME'],
  child: 'required',
  options: {
    concurrency: {
      value: 'N',
      description: 'number of jobs to run concurrently',
      parse: parseCount,
      default: '1',
    },
    'group-concurrency': {
      value: 'N',
      description:
        'maximum number of running jobs per group across all workers, unless the group has a stored limit (default 1)',
      parse: parseCount,
    },
    'group-rate': {
      value: 'RATE',
      description:
        'maximum number of starts per group and duration, such as 100/1m, unless the group has a stored limit',
      parse: parseRate,
    },
    'keep-dead': {
      value: 'TIME',
      description:
        'drop the jobs that this worker dead-letters after this time: 0, or at least 1s (default: never)',
      parse: parseLongDuration,
    },
    'keep-recent': {
      value: 'N',
      description:
        'record finished jobs for "queue recent", and trim the records of all workers to N per outcome (default 0)',
      parse: integerFrom(0, 10_000),
    },
    ttl: holdOptions.ttl,
    'until-empty': {
      description:
        'exit when the queue has no waiting or running jobs on any worker; jobs awaiting a retry count as waiting, and jobs held behind a dead letter do not',
    },
  },
  statuses: {
    0: 'stopped by a signal or, with --until-empty, the queue is empty',
    126: 'CMD cannot be executed; the job returns to the queue',
    127: 'CMD not found; the job returns to the queue',
    '128 + N': 'with --until-empty, signal N arrived before the queue was empty',
  },
  holdsLease: true,
  sessionTtlMs: ({ options }) => options.ttl,
  run: (conclave, { operands: [name], options, child }, { signals }) => {
    const defaults = defined({
      groupConcurrency: options['group-concurrency'],
      groupRate: options['group-rate'],
      keepDeadMs: options['keep-dead'],
      keepRecent: options['keep-recent'],
    });
    return new Work(conclave.queue(name, defaults), {
      command: child,
      concurrency: options.concurrency,
      ttlMs: options.ttl,
      isUntilEmpty: options['until-empty'],
    }).run(signals);
  },
});

interface WorkOptions {
  /** The executable and its arguments. */
  readonly command: readonly string[];
  readonly concurrency: number;
  readonly ttlMs: number;
  readonly isUntilEmpty: boolean;
}

/** One invocation of `conclave queue work`. */
class Work {
  readonly #queue: Queue;
  readonly #options: WorkOptions;
  /** Aborts when the workers should stop claiming jobs. */
  readonly #draining = new AbortController();
  /** Aborts when the running commands should be terminated. */
  readonly #stop = new AbortController();
  /** The first signal received. */
  #signal: NodeJS.Signals | undefined;
  #failure: Failure | undefined;

  constructor(queue: Queue, options: WorkOptions) {
    this.#queue = queue;
    this.#options = options;
  }

  async run(signals: Signals): Promise<void> {
    signals.onStop((name) => this.#onSignal(name));
    const { concurrency, isUntilEmpty: untilEmpty } = this.#options;
    // The worker reports the errors that would end the progress bar.
    const showing = untilEmpty && process.stderr.isTTY ? this.#showProgress().catch(() => {}) : undefined;
    try {
      await this.#queue.work((delivery) => this.#workOn(delivery), {
        concurrency,
        untilEmpty,
        signal: this.#draining.signal,
        drain: true,
        drainTimeoutMs: Infinity,
        onError(error, delivery) {
          if (delivery) return; // `#workOn` reports it
          if (isConclaveError(error, 'CONFLICT')) throw error;
          warnRetrying(error);
        },
      });
    } finally {
      this.#draining.abort();
      await showing;
    }
    if (this.#failure) throw this.#failure;
    if (this.#signal && this.#options.isUntilEmpty) throw new Interrupted(this.#signal);
  }

  #onSignal(name: NodeJS.Signals): void {
    if (this.#stop.signal.aborted) process.exit(convertProcessSignalToExitCode(name));
    if (this.#draining.signal.aborted) return this.#stop.abort();
    this.#signal = name;
    this.#draining.abort();
  }

  async #showProgress(): Promise<void> {
    using status = new StatusLine();
    const { signal } = this.#draining;
    for await (const view of observeQueue(Queue.contextOf(this.#queue), { signal })) status.show(barOf(view));
  }

  /** Runs and settles one job. Never rejects, because the failure of one job must not stop the worker. */
  async #workOn(delivery: Delivery): Promise<void> {
    try {
      await this.#settle(delivery, await this.#runFor(delivery));
    } catch (error) {
      // An error specific to this job, such as an ID that is invalid in an environment variable, fails the
      // attempt.
      if (!isConclaveError(error) && !(error instanceof Failure))
        await delivery.retry({ error }).catch(() => {});
      await delivery[Symbol.asyncDispose](); // does nothing if the delivery is already settled
      if (error instanceof Failure) {
        this.#failure = error;
        this.#draining.abort();
      } else warn(`job ${JSON.stringify(delivery.id)}: ${oneLine(error)}`);
    }
  }

  /**
   * Runs the command for one job and resolves to its exit status.
   *
   * @throws Failure if the command cannot be started; HoldLostError
   */
  #runFor(delivery: Delivery): Promise<number> {
    const { command, ttlMs } = this.#options;
    const { id, value, attempt, isLastAttempt, group = '', schedule = '', scheduledAt } = delivery;
    return runChild(delivery, {
      command,
      noun: `job ${JSON.stringify(id)}`,
      ttlMs,
      input: typeof value === 'string' ? value : stringifyDeep(value),
      env: {
        CONCLAVE_JOB_ID: id,
        CONCLAVE_JOB_GROUP: group,
        CONCLAVE_JOB_ATTEMPT: String(attempt),
        CONCLAVE_JOB_IS_LAST_ATTEMPT: String(isLastAttempt),
        CONCLAVE_JOB_SCHEDULE: schedule,
        CONCLAVE_JOB_SCHEDULED_AT: scheduledAt?.toISOString() ?? '',
      },
      stop: this.#stop.signal,
    });
  }

  async #settle(delivery: Delivery, status: number): Promise<void> {
    if (delivery.timeoutError) return; // the timeout has settled the job, and `runChild` has reported it
    const isShuttingDown = this.#draining.signal.aborted && !delivery.isCancelled;
    if (status === exitStatus.ok) await delivery.ack();
    else if (status === exitStatus.badData) await delivery.fail(describeExit(status));
    else if (isShuttingDown) await delivery.release();
    else await delivery.retry({ error: describeExit(status) });
  }
}
