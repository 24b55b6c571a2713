/**
 * Decodes the keys of one job, as docs/reference/keys.md describes them. It shares no code with the library,
 * so a bug in the library's decoder cannot hide a bug in a writer.
 */
import type { State } from '../../../../src/queue/model/state.js';
import { fingerprint, type Payload, type PayloadOptions } from './payload.js';

/** A key of a queue, without the queue's prefix. */
export interface StoredKey {
  readonly key: string;
  /** The first segment of the key, or `claim` for a key below `active/<id>`. */
  readonly kind: string;
  readonly value: string;
  readonly json: StoredJson;
  readonly createRevision: number;
  readonly modRevision: number;
}

interface StoredBody extends PayloadOptions {
  readonly value: Payload;
  readonly enqueuedAt: number;
  readonly place: string;
  readonly steps: Readonly<Record<string, unknown>>;
  readonly hasDependents: boolean;
}

interface StoredRecord {
  readonly failures: number;
  readonly crashes: number;
  readonly because: string;
  readonly after: readonly { readonly id: string; readonly ifFailed?: string }[];
  readonly slot: number;
  readonly admission: { readonly group: string };
  readonly runAt: number;
  readonly since: number;
  readonly holder: { readonly name: string };
  readonly session: string;
  readonly maxCrashes: number;
  readonly losses: { readonly exempt: number };
  readonly delay: { readonly slot?: number };
}

/** The fields of all kinds of keys. */
export interface StoredJson extends Partial<StoredBody>, Partial<StoredRecord> {
  readonly next?: StoredJson;
  readonly body?: StoredJson;
  readonly record?: StoredJson;
  readonly state?: State;
  readonly at?: number;
  readonly keepDeadMs?: number;
  /** In format 2: a body's mark of a retried dead letter, and a held record's bound on the size of its body. */
  readonly isRetried?: true;
  readonly bytes?: number;
}

/** The value, options and steps of one run of a job. */
export interface Content {
  readonly payload: Payload;
  readonly fingerprint: string;
  readonly options: Partial<Omit<StoredBody, 'value' | 'place' | 'steps' | 'hasDependents'>>;
  /** The names, in the order in which the steps were stored. */
  readonly steps: readonly string[];
  /** Whether a flow created the job as a prerequisite. */
  readonly hasDependents: boolean;
}

/** A job at one revision. */
export interface Snapshot {
  readonly state: State;
  /** The key that determines the state. */
  readonly key: string | undefined;
  /** Undefined unless the job is unfinished or dead. */
  readonly content: Content | undefined;
  readonly record: Partial<StoredRecord>;
  readonly nextRun: Content | undefined;
  readonly isCancelRequested: boolean;
  /** The fencing token of the worker's claim. */
  readonly token: number | undefined;
  /** Undefined unless the job is dead. `diedAt` is a wall-clock time. */
  readonly letter: { readonly diedAt: number; readonly expires: boolean } | undefined;
}

const states: Readonly<Record<string, State>> = {
  held: 'held',
  delayed: 'delayed',
  group: 'grouped',
  ready: 'ready',
  active: 'running',
  dead: 'dead',
  result: 'completed',
  cancelled: 'cancelled',
};

export const absent: Snapshot = snapshotOf([]);

export function isUnfinished({ state }: Snapshot): boolean {
  return !['absent', 'completed', 'cancelled', 'dead'].includes(state);
}

/** Returns the keys that determine a job's state. A valid job has at most one. */
export function stateKeys(keys: readonly StoredKey[]): StoredKey[] {
  return keys.filter(({ kind, json }) => kind in states && json.next === undefined);
}

export function snapshotOf(keys: readonly StoredKey[]): Snapshot {
  const find = (kind: string): StoredKey | undefined => keys.find((each) => each.kind === kind);
  const [stateKey] = stateKeys(keys);
  return {
    state: stateKey?.json.state ?? states[stateKey?.kind ?? ''] ?? 'absent',
    key: stateKey?.key,
    content: contentOf(stateKey?.json.body ?? find('job')?.json),
    record: stateKey?.json.record ?? stateKey?.json ?? {},
    nextRun: contentOf(find('held')?.json.next),
    isCancelRequested: find('cancel') !== undefined,
    token: find('claim')?.createRevision,
    letter: stateKey?.kind === 'dead' ? letterOf(stateKey.json) : undefined,
  };
}

function letterOf({ at = NaN, keepDeadMs }: StoredJson): Snapshot['letter'] {
  return { diedAt: at, expires: keepDeadMs !== undefined };
}

function contentOf(body: StoredJson | undefined): Content | undefined {
  if (body?.value === undefined) return undefined;
  const { value, steps = {}, hasDependents = false } = body;
  const names = ['priority', 'attempts', 'group', 'expiresAt', 'timeoutMs', 'backoff', 'enqueuedAt'] as const;
  return {
    payload: value,
    fingerprint: fingerprint(value),
    options: Object.fromEntries(names.filter((name) => name in body).map((name) => [name, body[name]])),
    steps: Object.keys(steps),
    hasDependents,
  };
}
