import { CallbackContext } from '../../base/callback-context.js';
import { Cancellation, untilAborted } from '../../base/cancellation.js';
import { weakMemo } from '../../base/collections.js';
import { LinkedList } from '../../base/linked-list.js';
import type { Runtime } from '../../base/runtime.js';
import { settledWithin } from '../../base/wait.js';

/** Work that `close` waits for: a user's callback, or the library's own work, such as a pending release. */
export interface Task {
  /** Describes a user's callback. Undefined for the library's own work, for which a drain does not wait. */
  readonly title: string | undefined;
  readonly client: Tasks;
  readonly ended: Cancellation;
  /** Aborts with `ended`, or later if the task ended without waiting for its callback. */
  returned: Cancellation;
  readonly isListener?: boolean;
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

/** Lets the calling task end before its callback does. The callback keeps its holds until `running` settles. */
export function detachCallback(running: Promise<unknown>): void {
  const task = tasksInContext.around().at(-1);
  if (!task) return;
  const returned = new Cancellation();
  void Promise.allSettled([running, untilAborted(task.returned)]).then(() => returned.abort(undefined));
  task.returned = returned;
}

/**
 * The running tasks of one client and its children. They decide when `close` may release a hold:
 *
 * 1. Any callback may rely on any hold, so every hold stays for as long as `close` waits for callbacks.
 * 2. After that, a hold stays for as long as one of its owners runs. Its owners are the callbacks in which
 *    it was acquired. An owner that outlasts the wait is late, called `close`, or belongs to another client.
 */
export class Tasks {
  /** Aborts when `close` stops waiting for callbacks. */
  readonly waitEnded: Cancellation = new Cancellation();
  readonly #running = new LinkedList<Task>();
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
  run<T>(start: () => Promise<T>, title?: string): Promise<T> {
    const ended = new Cancellation();
    const task: Task = { title, client: this, ended, returned: ended };
    const work = this.#start(task, start);
    const onEnd = (): void => ended.abort(undefined);
    work.then(onEnd, onEnd);
    return work;
  }

  /** Calls a user's listener as a task. It runs under no hold, so calling `close` ends the task too. */
  runListener(listener: () => unknown, title: string, ended: Cancellation): unknown {
    const task: Task = { title, client: this, ended, returned: ended, isListener: true };
    return this.#start(task, listener);
  }

  #start<T>(task: Task, start: () => T): T {
    const link = this.#running.add(task);
    task.ended.whenAborted(() => this.#running.remove(link));
    return tasksInContext.run(() => (task.returned.aborted ? undefined : task), start);
  }

  /** Returns the running tasks, without those of the children. */
  own(): Task[] {
    return this.#running.links().map(({ value }) => value);
  }

  /** Resolves when the task has ended or is itself waiting for `close`. */
  untilDone(task: Task): Promise<void> {
    return Promise.race([task.ended, this.#calledClose(task)].map(untilAborted));
  }

  /** Returns the titles of the callbacks for which `untilCallbacksEnd` is waiting. */
  runningCallbacks(): string[] {
    return this.#callbacks().flatMap(({ title }) => title ?? []);
  }

  /** Resolves when no callback of a user is running, except for those that are waiting for `close`. */
  async untilCallbacksEnd(): Promise<void> {
    this.exemptCallers();
    while (this.#callbacks().length > 0)
      await Promise.all(this.#callbacks().map((task) => this.untilDone(task)));
  }

  /** Marks the enclosing tasks of this client as waiting for `close`, and returns them. */
  exemptCallers(): Task[] {
    for (const task of tasksInContext.around())
      if (task.isListener && this.#includes(task)) task.ended.abort(undefined);
    const callers = tasksInContext.around().filter((task) => this.#includes(task));
    for (const task of callers) for (const tasks of this.#tree()) tasks.#calledClose(task).abort(undefined);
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
    if (this.#callbacks().length > 0) await settledWithin(runtime, ending, timeoutMs);
    for (const tasks of this.#tree()) tasks.waitEnded.abort(undefined);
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
