/* Decodes the jobs of format 1 as docs/reference/keys.md of 0.5 describes them. It shares no code with the library. */
import { get, prefix, toText } from '../../../../src/index.js';
import type { World } from '../../../../src/testing/index.js';

export interface StoredKey {
  readonly value: string;
  readonly created: number;
  readonly modified: number;
  readonly lease: bigint;
}

/** The keys of a queue in order, without its prefix. */
export type QueueKeys = ReadonlyMap<string, StoredKey>;

interface Body {
  readonly value: unknown;
  readonly priority: number;
  readonly group?: string;
  readonly enqueuedAt: number;
}

interface JobRecord {
  readonly failures: number;
  readonly crashes: number;
  readonly error?: string;
  readonly errors?: readonly {
    readonly attempt: number;
    readonly error?: string;
    readonly isUnknownType?: true;
  }[];
  readonly delay?: { readonly index?: number; readonly groupConcurrency?: number };
  readonly after?: readonly { readonly id: string }[];
  readonly next?: Body;
  readonly maxCrashes?: number;
}

export interface OldJob {
  readonly id: string;
  /** The first part of its record's key. */
  readonly state: 'ready' | 'group' | 'delayed' | 'held' | 'active';
  readonly body: Body;
  readonly record: JobRecord;
  readonly dueAt: number | undefined;
  readonly nextRun: Body | undefined;
  readonly isCancelled: boolean;
  /** It has the only slot of its group. */
  readonly hasSlot: boolean;
}

export const recordKey: RegExp =
  /^(ready\/\d\/[^/]+|group\/[^/]+\/\d\/[^/]+|delayed\/[^/]+|held|active)\/([^/]+)$/;

export function keysOf({ engine }: World, name: string): QueueKeys {
  const start = `conclave/queue/${encodeURIComponent(name)}/`;
  const { kvs } = engine.execute('get', get(prefix(start)));
  return new Map(
    kvs.map(({ key, value, createRevision, modRevision, lease }) => [
      toText(key).slice(start.length),
      { value: toText(value), created: Number(createRevision), modified: Number(modRevision), lease },
    ]),
  );
}

/** Returns the unfinished jobs. Those of one state, and those of one group, are in the order of their starts. */
export function oldJobsIn(keys: QueueKeys): readonly OldJob[] {
  const parse = (key: string): unknown => JSON.parse(keys.get(key)?.value ?? '{}');
  const found = [...keys].flatMap(([key, { created }]) => {
    const [, path, name] = recordKey.exec(key) ?? [];
    if (path === undefined || name === undefined) return [];
    const record = parse(key) as JobRecord;
    if (record.next) return [];
    const [state, due = ''] = path.split('/') as [OldJob['state'], string?];
    const id = decodeURIComponent(name);
    const body = parse(`job/${name}`) as Body;
    const slot = body.group === undefined ? undefined : keys.get(`slot/${encodeURIComponent(body.group)}/0`);
    const job: OldJob = {
      ...{ id, state, body, record },
      dueAt: state === 'delayed' ? Number.parseInt(due, 16) : undefined,
      nextRun: (parse(`held/${name}`) as JobRecord).next,
      isCancelled: keys.has(`cancel/${name}`),
      hasSlot: slot?.value === id && record.delay?.groupConcurrency === undefined,
    };
    const inLane = state === 'ready' || state === 'group';
    const rank = inLane
      ? [state === 'ready' ? 1 : 2, -body.priority, 0]
      : [
          job.hasSlot || state === 'active' ? 0 : 3,
          job.dueAt ?? 0,
          created + (record.delay?.index ?? 0) / 256,
        ];
    return [{ job, rank }];
  });
  // The sort is stable, so keys order the rest.
  return found
    .sort((a, b) => a.rank.reduce((order, each, i) => order || each - b.rank[i]!, 0))
    .map(({ job }) => job);
}
