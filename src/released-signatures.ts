/*
 * The signatures of methods before they gained an options parameter, as overloads. Without them, code such as
 * `ids.map(queue.cancel.bind(queue))` would no longer compile, because an index is not an options object. At
 * run time, the methods ignore the index.
 *
 * The build copies this file to `dist` instead of compiling it. In one compilation with the classes, tsc would
 * emit only these overloads, and omit the signatures with options.
 */
/* eslint-disable @typescript-eslint/no-unused-vars -- a merged interface repeats its type parameters */
import type { Bytes } from './base/bytes.js';
import type { InputOf, OutputOf } from './base/schema.js';
import type { MemberList } from './membership/member-list.js';
import type { Enqueued } from './queue/enqueue/producer.js';
import type { JobChange } from './queue/manage/change.js';
import type { DeadLetter } from './queue/read/dead-letter.js';
import type { QueueState } from './queue/read/inspect.js';
import type { JobEnd, JobInfo } from './queue/read/job-info.js';
import type { Schedule } from './queue/schedule/schedule.js';
import type { NewSchedule } from './queue/schedule/schedules.js';

declare module './barrier/gate.js' {
  interface Gate {
    open(): Promise<void>;
  }
}

declare module './barrier/latch.js' {
  interface CountDownLatch {
    arrive(id?: string): Promise<boolean>;
    remaining(): Promise<number>;
    reset(): Promise<void>;
  }
}

declare module './counter/counter.js' {
  interface Counter {
    add(amount?: bigint | number): Promise<bigint>;
    get(): Promise<CounterState>;
    compareAndSet(expected: bigint | number, value: bigint | number): Promise<boolean>;
    set(value: bigint | number): Promise<void>;
  }
}

declare module './counter/ids.js' {
  interface Ids {
    next(): Promise<bigint>;
    nextMany(count: number): Promise<bigint[]>;
  }
}

declare module './election/election.js' {
  interface Election {
    leader(): Promise<Leader | undefined>;
    candidates(): Promise<readonly Candidate[]>;
  }
}

declare module './lock/multi-lock.js' {
  interface MultiLock {
    inspect(): Promise<MultiLockState>;
  }
}

declare module './lock/mutex.js' {
  interface Mutex {
    inspect(): Promise<MutexState>;
  }
}

declare module './lock/rw-lock.js' {
  interface RwLock {
    inspect(): Promise<RwLockState>;
  }
}

declare module './lock/semaphore.js' {
  interface Semaphore {
    resize(limit: number): Promise<void>;
    inspect(): Promise<SemaphoreState>;
  }
}

declare module './membership/group.js' {
  interface Group<T> {
    members(): Promise<MemberList<OutputOf<T>>>;
  }
}

declare module './membership/shards.js' {
  interface Shards<Membership> {
    inspect(): Promise<{ readonly revision: bigint; readonly shards: readonly ShardState[] }>;
  }
}

declare module './queue/go/recipe-priority-queue.js' {
  interface RecipePriorityQueue {
    enqueue(value: Bytes, priority: number): Promise<void>;
  }
}

declare module './queue/go/recipe-queue.js' {
  interface RecipeQueue {
    enqueue(value: Bytes): Promise<void>;
  }
}

declare module './queue/manage/dead-letters.js' {
  interface DeadLetters {
    list(): AsyncGenerator<DeadLetter, void, undefined>;
    get(id: string): Promise<DeadLetter | undefined>;
    retry(id: string): Promise<boolean>;
    retryAll(): Promise<number>;
    drop(id: string): Promise<boolean>;
  }
}

declare module './queue/queue.js' {
  interface Queue<T> {
    enqueueAll(jobs: readonly NewJob<InputOf<T>>[]): Promise<readonly Enqueued[]>;
    enqueueFlow(jobs: readonly FlowJob<InputOf<T>>[]): Promise<readonly Enqueued[]>;
    scheduleAll(set: string, schedules: readonly NewSchedule<InputOf<T>>[]): Promise<readonly Schedule[]>;
    unschedule(name: string): Promise<boolean>;
    schedules(): Promise<readonly Schedule[]>;
    pause(): Promise<void>;
    resume(): Promise<void>;
    inspect(): Promise<QueueState>;
    get(id: string): Promise<JobInfo | JobEnd | undefined>;
    change(id: string, change: JobChange<InputOf<T>>): Promise<boolean>;
    cancel(id: string): Promise<'waiting' | 'running' | undefined>;
  }
}

declare module './queue/worker/delivery.js' {
  interface Delivery<T> {
    ack(result?: unknown): Promise<void>;
  }
}
