import { CallbackContext } from '../../base/callback-context.js';
import { Cancellation, type Signal, untilAborted, whenAborted } from '../../base/cancellation.js';
import { weakMemo } from '../../base/collections.js';
import { LinkedList } from '../../base/linked-list.js';
import type { Runtime } from '../../base/runtime.js';
import { StopSequence, stopTimes } from './stop-sequence.js';

/**
 * Work that `close` waits for: a user's callback, or the library's own work, such as a pending release. It is a class,
 * because V8 allocates the literals of a busy worker in the old generation, where each keeps its job's objects alive.
 */
export class Task {
  /** Describes a user's callback. Undefined for the library's own work, for which a drain does not wait. */
  readonly title: string | undefined;
  readonly client: Tasks;
  readonly ended: Cancellation;
  /** Aborts with `ended`, or later if the task ended without waiting for its callback. */
  returned: Cancellation;
  /** Aborts at the last step of a `StopSequence`. Nothing waits for the task from then on. */
  readonly givenUp: Cancellation = new Cancellation();
  /** Set if `close` waits for the holds of this task although it was given up. */
  isReprieved = false;
  /** The signal that aborts the callback, at step 2 of a `StopSequence`. */
  signal: Signal | undefined;
  /** Set for the callback of a job or a leader, which another process takes over if it is aborted. */
  isResumable = false;
  /** Set for the callback of a call such as `run`, whose caller needs it to finish, outside any resumable one. */
  isAwaited = false;
  isListener = false;

  constructor(client: Tasks, title: string | undefined, ended: Cancellation) {
    this.title = title;
    this.client = client;
    this.ended = ended;
    this.returned = ended;
  }
}

/**
 * A lock or permit from `acquire`, or a job from `receive`. It has no callback, so a drain takes its release as the
 * end of the work under it.
 */
export interface OpenHold {
  readonly title: string;
  /** False for a job, and for a lock that was acquired in a resumable callback. */
  readonly isAwaited: boolean;
  /** The key prefixes of its wait queues. */
  readonly prefixes: () => readonly string[];
  /** The callbacks in which it was acquired. */
  readonly owners: readonly Task[];
  /** Aborts when the hold is released or lost, gets a callback, or is left to `close`. */
  readonly ended: Cancellation;
  isReleasing: boolean;
}

const tasksInContext = new CallbackContext<Task>();

/**
 * Returns the users' callbacks, of any client, that the calling code is part of. The library's own work is
 * not part of the callback that happened to start it.
 */
export function enclosingCallbacks(): readonly Task[] {
  const tasks = tasksInContext.around();
  return tasks.at(-1)?.title === undefined ? [] : tasks;
}

/** Stops waiting for a user's callback, which keeps its holds until it returns. */
export function giveUp(task: Task): void {
  if (task.title !== undefined && !task.returned.aborted) task.givenUp.abort(undefined);
}

/** Gives up the calling callback once its task has done the rest of its work, such as settling the job. */
export function detachCallback(running: Promise<unknown>): void {
  const task = tasksInContext.around().at(-1);
  if (!task) return;
  const returned = new Cancellation();
  void Promise.allSettled([running, untilAborted(task.returned)]).then(() => returned.abort(undefined));
  task.returned = returned;
  const forget = whenAborted(task.ended, () => giveUp(task));
  running.then(forget, forget);
}

/** Makes `close` wait for the holds of these callbacks, even if they were given up. */
export function reprieve(tasks: readonly Task[]): void {
  for (const task of tasks) task.isReprieved = true;
}

/** Checks whether `close` leaves a hold with these owners to expire, without waiting for its release. */
export function isLeftToExpire(owners: readonly Task[]): boolean {
  return owners.some(
    (task) =>
      task.givenUp.aborted && !task.returned.aborted && !task.isReprieved && !task.client.reprievesAll,
  );
}

/**
 * The running tasks of one client and its children. They decide when `close` may release a hold:
 *
 * 1. Any callback may rely on any hold, so every hold stays for as long as `close` waits for callbacks.
 * 2. After that, a hold stays for as long as one of its owners runs. Its owners are the callbacks in which
 *    it was acquired. An owner that outlasts the wait is late, was given up, called `close`, or belongs to
 *    another client.
 * 3. `close` waits for such a hold until its timeout, but not if an owner was given up. That owner is reprieved
 *    if it may still react: `close` has aborted a signal that it had not seen abort, or it called `close`.
 *
 * A shutdown also waits for each `OpenHold` as if it were a callback, in its drain and in step 1.
 */
export class Tasks {
  /** Aborts when `close` stops waiting for callbacks. */
  readonly waitEnded: Cancellation = new Cancellation();
  /** Omits the tasks that were given up. One that hangs would keep its closures and async context in memory. */
  readonly #running = new LinkedList<Task>();
  /** The number of tasks that were given up and have not ended. */
  #givenUpCount = 0;
  /** Set by `reprieveGivenUp`, and aborts when that number reaches 0. */
  #givenUpEnded: Cancellation | undefined;
  readonly #openHolds = new LinkedList<OpenHold>();
  readonly #children: () => readonly Tasks[];
  /**
   * Aborts when the task calls `close` on this client or an ancestor. The task may be awaiting that call, so
   * two tasks that both call `close` would deadlock if they waited for each other.
   */
  readonly #calledClose = weakMemo<Task, Cancellation>(() => new Cancellation());
  /** Aborts when the task gives up its holds on this client. */
  readonly #waiverOf = weakMemo<Task, Cancellation>(() => new Cancellation());

  constructor(children: () => readonly Tasks[]) {
    this.#children = children;
  }

  /** Calls `start` as a task, which ends when the returned promise settles. */
  run<T>(start: (task: Task) => Promise<T>, title?: string): Promise<T> {
    const ended = new Cancellation();
    const task = new Task(this, title, ended);
    const work = this.#start(task, () => start(task));
    const onEnd = (): void => ended.abort(undefined);
    work.then(onEnd, onEnd);
    return work;
  }

  /** Calls a user's listener as a task. It runs under no hold, so calling `close` ends the task too. */
  runListener(listener: () => unknown, title: string, ended: Cancellation): unknown {
    const task = new Task(this, title, ended);
    task.isListener = true;
    return this.#start(task, listener);
  }

  #start<T>(task: Task, start: () => T): T {
    const link = this.#running.add(task);
    task.givenUp.whenAborted(() => {
      if (link.isLinked) this.#givenUpCount++;
      this.#running.remove(link);
    });
    task.ended.whenAborted(() => {
      if (link.isLinked) this.#running.remove(link);
      else this.#givenUpCount--;
      if (this.#givenUpCount === 0) this.#givenUpEnded?.abort(undefined);
    });
    return tasksInContext.run(() => (task.returned.aborted ? undefined : task), start);
  }

  /** Makes a shutdown wait until the hold has ended. */
  addOpenHold(hold: OpenHold): void {
    const link = this.#openHolds.add(hold);
    hold.ended.whenAborted(() => this.#openHolds.remove(link));
  }

  /**
   * Returns the holds for which `untilWorkEnds` is waiting. A running callback of this client stands for the holds
   * that it owns, and nothing waits for those of a callback that was given up.
   */
  openHolds(): OpenHold[] {
    const decides = (owner: Task): boolean =>
      !owner.returned.aborted && (owner.givenUp.aborted || this.#includes(owner));
    return this.#tree()
      .flatMap((tasks) => tasks.#openHolds.links().map(({ value }) => value))
      .filter(({ owners }) => !owners.some(decides));
  }

  /** Returns the running tasks that were not given up, without those of the children. */
  own(): Task[] {
    return this.#running.links().map(({ value }) => value);
  }

  /** Resolves when the task has ended, is given up, or is itself waiting for `close`. */
  untilDone(task: Task): Promise<void> {
    return Promise.race([task.ended, task.givenUp, this.#calledClose(task)].map(untilAborted));
  }

  /** Returns the titles of the callbacks for which `untilCallbacksEnd` is waiting. */
  runningCallbacks(): string[] {
    return this.#callbacks().flatMap(({ title }) => title ?? []);
  }

  /** Returns the callbacks that have been aborted, and for which `untilCallbacksEnd` is still waiting. */
  abortedCallbacks(): Task[] {
    return this.#callbacks().filter(({ signal }) => signal?.aborted);
  }

  /** Whether `reprieveGivenUp` applies to the tasks of this client. */
  get reprievesAll(): boolean {
    return this.#givenUpEnded !== undefined;
  }

  /**
   * Reprieves the running tasks that were given up, including those of the children.
   *
   * @returns promises that resolve when they have ended
   */
  reprieveGivenUp(): Promise<void>[] {
    return this.#tree().flatMap((tasks) => {
      if (tasks.#givenUpCount === 0) return [];
      tasks.#givenUpEnded = new Cancellation();
      return untilAborted(tasks.#givenUpEnded);
    });
  }

  /** Resolves when no callback of a user is running, unless it was given up or is waiting for `close`. */
  async untilCallbacksEnd(): Promise<void> {
    this.exemptCallers();
    while (this.#callbacks().length > 0)
      await Promise.all(this.#callbacks().map((task) => this.untilDone(task)));
  }

  /** Checks whether `untilWorkEnds` has anything to wait for. */
  hasWork(): boolean {
    return this.#callbacks().length > 0 || this.openHolds().length > 0;
  }

  /** Checks for running work that, unlike a job or a leader, no other process takes over if it is aborted. */
  hasAwaitedWork(): boolean {
    const isInUse = ({ isAwaited, isReleasing, owners }: OpenHold): boolean =>
      isAwaited && !isReleasing && !isLeftToExpire(owners);
    return (
      this.#callbacks().some(({ isAwaited }) => isAwaited) ||
      this.#tree().some((tasks) => tasks.#openHolds.links().some(({ value }) => isInUse(value)))
    );
  }

  /** Like `untilCallbacksEnd`, but also waits for the open holds. */
  async untilWorkEnds(): Promise<void> {
    do
      await Promise.all([
        this.untilCallbacksEnd(),
        ...this.openHolds().map(({ ended }) => untilAborted(ended)),
      ]);
    while (this.hasWork());
  }

  /** Marks the enclosing tasks of this client as waiting for `close`, and returns them. */
  exemptCallers(): Task[] {
    for (const task of tasksInContext.around())
      if (task.isListener && this.#includes(task)) task.ended.abort(undefined);
    const callers = tasksInContext.around().filter((task) => this.#includes(task));
    for (const task of callers) for (const tasks of this.#tree()) tasks.#calledClose(task).abort(undefined);
    reprieve(callers);
    return callers;
  }

  /**
   * Gives up the holds that the enclosing callbacks of other clients own on this client. A callback that
   * closes a client other than its own, such as one from `withSession`, expects it to close completely.
   */
  waiveCallersHolds(): void {
    for (const task of enclosingCallbacks().filter((each) => !this.#includes(each)))
      for (const tasks of this.#tree()) tasks.#waiverOf(task).abort(undefined);
  }

  /** Waits for the callbacks on behalf of `close`, and then aborts `waitEnded`, in the children too. */
  async waitForCallbacks(runtime: Runtime, timeoutMs: number): Promise<void> {
    const ending = this.untilCallbacksEnd();
    if (this.#callbacks().length > 0)
      await new StopSequence(runtime, stopTimes.abort(timeoutMs)).race(ending).catch(() => {});
    this.#endWait();
  }

  /** Like `waitForCallbacks`, for the `close` that follows a drain. */
  async waitForWork(runtime: Runtime, timeoutMs: number): Promise<void> {
    const ending = this.untilWorkEnds();
    if (this.hasWork())
      await new StopSequence(runtime, stopTimes.abort(timeoutMs)).race(ending).catch(() => {});
    this.#endWait();
  }

  #endWait(): void {
    for (const tasks of this.#tree()) {
      tasks.#openHolds.forEach(({ ended }) => ended.abort(undefined));
      tasks.waitEnded.abort(undefined);
    }
  }

  /** Checks whether one of the owners of a hold may still use it. */
  isInUse(owners: readonly Task[]): boolean {
    return owners.some((task) => !task.returned.aborted && !this.#waiverOf(task).aborted);
  }

  /** Resolves when `close` may release a hold with these owners. */
  async untilUnused(owners: readonly Task[]): Promise<void> {
    if (!this.waitEnded.aborted) await untilAborted(this.waitEnded);
    for (const task of owners)
      while (this.isInUse([task]))
        await Promise.race([task.returned, this.#waiverOf(task)].map(untilAborted));
  }

  #callbacks(): Task[] {
    return this.#tree()
      .flatMap((tasks) => tasks.own())
      .filter((task) => task.title !== undefined && !this.#calledClose(task).aborted);
  }

  #includes(task: Task): boolean {
    return this.#tree().includes(task.client);
  }

  #tree(): Tasks[] {
    return [this, ...this.#children().flatMap((child) => child.#tree())];
  }
}
