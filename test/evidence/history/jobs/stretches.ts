/** Decodes the lists of queue format 2 (docs/internals/queue-lists.md). It shares no code with the library. */
import { parseFacts } from '../facts.js';
import type { Facts } from '../record.js';

export interface Stretch {
  readonly position: string;
  readonly count: number;
  readonly name?: string;
  readonly priority: number;
  readonly group?: string;
  readonly born?: number;
  readonly order?: number;
  readonly bytes: number;
  readonly attemptsMade?: number;
  readonly isMoved?: true;
  readonly isFirst?: true;
  readonly dueAt?: number;
  readonly cancel?: unknown;
  readonly lost?: unknown;
}

/** A position is a block, and two digits for an index within it. */
const blockDigits = 26;

/** Decodes a list, an offer or a run. `by` describes the worker of a run. */
export function listIn(value: string): { readonly stretches: readonly Stretch[]; readonly by?: Facts } {
  return { stretches: [], ...parseFacts(value) };
}

/** Identifies a job by the name and the create revision of its body. A generated name has a position after `=`. */
export function listedName(name: string, born: number): string {
  return `${born}/${/=.{28}/.exec(name)?.[0] ?? name}`;
}

/** Returns as much of the names of a stretch's jobs as `listedName` needs. */
export function namesIn(stretch: Stretch): readonly string[] {
  if (stretch.name !== undefined) return [stretch.name];
  return Array.from({ length: stretch.count }, (_, i) => `=${positionAt(stretch, i)}`);
}

/** Returns the key at which a stretch waits, without the queue's prefix. */
export function listKeyOf(stretch: Stretch): string {
  const { priority, group, dueAt, isFirst, count } = stretch;
  const last = positionAt(stretch, count - 1);
  if (dueAt !== undefined && !isFirst) return `live/delayed/${dueAt.toString(16).padStart(16, '0')}/${last}`;
  return `live/${group === undefined ? 'ready' : `group/${encodeURIComponent(group)}`}/${9 - priority}/${last}`;
}

function positionAt({ position }: Stretch, offset: number): string {
  const index = Number.parseInt(position.slice(blockDigits), 16) + offset;
  return position.slice(0, blockDigits) + index.toString(16).padStart(2, '0');
}
