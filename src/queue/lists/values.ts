import { isObject } from '../../base/collections.js';
import type { Rate } from '../../core/rate-tokens/rate.js';
import type { Holder } from '../../core/session/holder.js';
import type { KeyValue } from '../../store/model/results.js';
import { ifReadable } from '../model/if-readable.js';
import { decode, type JobRun } from '../model/records.js';
import { blockSize, type StoredStretch, type Stretch } from './stretch.js';
import type { Counted, Terms } from './terms.js';

/** The value of a key that names jobs. A list of waiting jobs has one stretch. */
export interface List<Entry = Stretch> {
  readonly stretches: readonly Entry[];
}

/** Jobs that are set aside for a worker. While it has an offer without jobs, the worker gets no other. */
export interface Offer extends List {
  /** In an offer without jobs: the `WorkerEntry.poll` for which there is no job. Otherwise, an offer was taken back. */
  readonly respondsTo?: number | undefined;
  /** In such a response: the limit of the queue that holds its jobs back. A number is its concurrency. */
  readonly reached?: 'pause' | 'rate' | number | undefined;
  readonly terms?: Terms | undefined;
  /** No other job could start. In a response, none waits at all, except for a due time. */
  readonly isLast?: true | undefined;
}

/** Jobs that a worker has claimed. The create revision of the key is their fencing token. */
export interface Run extends List {
  readonly by: JobRun;
}

/** The queue options that a worker stores in its runs. */
export type WorkerSettings = Omit<JobRun, 'holder' | 'session' | 'since'>;

/** The limits in a worker's code that apply unless etcd has overrides, apart from its `groupConcurrency`. */
export interface WorkerLimits {
  readonly maxRunning?: number | undefined;
  readonly rate?: Rate | undefined;
  readonly groupRate?: Rate | undefined;
  readonly strictGroupOrder?: true | undefined;
}

/** What a worker announces to the dispatcher. */
export interface WorkerEntry {
  readonly holder: Holder;
  /** The jobs that it holds, and those that it could start now. */
  readonly capacity: number;
  /** Its handlers are so short that it gets jobs before it has room for them. */
  readonly isFast: boolean;
  /** How long it may take to claim an offer. */
  readonly patienceMs: number;
  readonly groupConcurrency: number;
  /** Undefined if it has none. */
  readonly limits?: WorkerLimits | undefined;
  /** Requests an offer even if that has no jobs. Each new request has a higher number. */
  readonly poll?: number | undefined;
  /** What it reports to the dashboard. See `profileOf`. */
  readonly profile?: unknown;
}

/** The latest decision of a dispatcher. */
export interface Turn {
  readonly worker: string;
  /** The wall-clock time by which it decided what is due, and the worker whose clock that is. */
  readonly clock: { readonly now: number; readonly worker: string };
  /** When the next delayed job is due. */
  readonly dueAt?: number | undefined;
  /** The time until a rate or a pause may let another job start. */
  readonly limitedForMs?: number | undefined;
  /** What it left behind: jobs that may be due or offered, or else jobs that limits hold back. */
  readonly waiting?: 'startable' | 'blocked' | undefined;
  /** If no job waited, except for a due time: the mod revision of `arrivals` in its view. */
  readonly emptyAt?: number | undefined;
  /** The number of workers that it left with a free slot. */
  readonly starving: number;
}

/** What one transaction of a worker adds to the counts of rates. See `starts.ts`. */
export interface Note {
  /** The wall-clock time of the worker. */
  readonly at: number;
  readonly starts: readonly Counted[];
  readonly refunds: readonly Refund[];
}

/** A job of a scope that did not start, and the revision of its claim. */
export type Refund = readonly [scope: string, revision: number];

/** The earlier starts of one scope. */
export interface Log {
  readonly starts: readonly (readonly [count: number, revision: number, at: number, perMs: number])[];
}

/** The value of a format key. */
export interface FormatMark {
  /** The lowest revision in the lanes of format 1. Converted lists are older than the counters. */
  readonly since?: number | undefined;
}

const format = 2;

export function encodeValue(
  content: List<StoredStretch> | Offer | Run | WorkerEntry | Turn | Note | Log | FormatMark,
): string {
  const fields = JSON.stringify(content).slice(1);
  return `{"v":${format}${fields === '}' ? '' : ','}${fields}`;
}

/** Like `decode`, each decoder here returns undefined for another application's value. */
export function decodeValue<Content>(kv: KeyValue): Partial<Content> | undefined {
  return decode(kv, format);
}

/** Decodes a list, offer or run. */
// oxlint-disable-next-line typescript/no-unnecessary-type-parameters -- the key decides the kind of list
export function listIn<Content extends List = List>(kv: KeyValue): Content | undefined {
  const content = decodeValue<List<Partial<Stretch>>>(kv);
  const stretches = content?.stretches;
  if (!Array.isArray(stretches) || !stretches.every(isStretch)) return undefined;
  const created = Number(kv.createRevision);
  for (const stretch of stretches as { born?: number; order?: number }[]) {
    stretch.born ??= created;
    stretch.order ??= created;
  }
  return content as Content;
}

export function workerIn(kv: KeyValue): WorkerEntry | undefined {
  const entry = decodeValue<WorkerEntry>(kv);
  const numbers = [entry?.capacity, entry?.patienceMs, entry?.groupConcurrency];
  return numbers.every(Number.isSafeInteger) ? (entry as WorkerEntry) : undefined;
}

export function sinceIn(kv: KeyValue | undefined): number | undefined {
  const { since } = (kv && ifReadable(() => decodeValue<FormatMark>(kv))) ?? {};
  return Number.isSafeInteger(since) ? since : undefined;
}

export function turnIn(kv: KeyValue): Turn | undefined {
  const turn = decodeValue<Turn>(kv);
  return typeof turn?.clock?.now === 'number' ? (turn as Turn) : undefined;
}

/** Checks whether a live dispatcher takes another turn soon, provided that a worker has a free slot. */
export function isPending(
  turn: { readonly modRevision: bigint; readonly content: Turn | undefined },
  arrivals: KeyValue | undefined,
): boolean {
  return turn.content?.waiting === 'startable' || (arrivals?.modRevision ?? 0n) > turn.modRevision;
}

/** Checks whether no job can start until a dispatcher has moved or recovered one. */
export function isStillEmpty(turn: Turn | undefined, arrivals: KeyValue | undefined): boolean {
  return arrivals !== undefined && turn?.emptyAt === Number(arrivals.modRevision);
}

export function isStretch(value: unknown): boolean {
  if (!isObject(value)) return false;
  const { position, count = 0, seed, name, priority, bytes }: Partial<Stretch> = value;
  const maxCount = typeof name === 'string' ? 1 : Number(typeof seed === 'string') * blockSize;
  const hasNumbers = [count, priority, bytes].every(Number.isInteger);
  return typeof position === 'string' && hasNumbers && count >= 1 && count <= maxCount;
}
