import { exactDurationText, numberText, timeLeftText } from '../../../base/format.js';
import type {
  BarrierView,
  TopRows,
  LockView,
  Page,
  PartyView,
  Summary,
  ResourceId,
} from '../../../dashboard/overview/views.js';
import { wordFor } from '../kinds.js';
import { notesOn } from '../ticket-notes.js';
import { ageOf } from '../../io/printing.js';

/** The first rows of a list. Columns whose cells are all empty are hidden. */
export interface TextTable {
  /** The singular noun for a row, such as `lock`. */
  readonly noun: string;
  readonly header: readonly string[];
  readonly rows: readonly (readonly string[])[];
  /** The total number of rows in the list. */
  readonly count: number;
  /** The explanations for each row. */
  readonly notes?: readonly (readonly string[])[];
}

/** The columns that a narrow terminal omits, least important first. */
export const droppableColumns: readonly string[] = [
  'ARRIVED',
  'IN/DONE PER MIN',
  'HELD',
  'DELAYED',
  'WORKERS',
  'GROUPED',
];

/** Cell formatters, keyed by column heading. */
type Columns<Row> = Readonly<Record<string, (row: Row) => string>>;

/** Returns a table for each non-empty list. @param now the wall-clock time from which ages are computed */
export function tablesOf(
  { summary, first }: { readonly summary: Summary; readonly first: TopRows },
  now: number,
): readonly TextTable[] {
  const table = <Row extends ResourceId>(
    noun: string,
    { rows, count }: Page<Row>,
    own: Columns<Row>,
  ): TextTable => {
    const columns: Columns<Row> = {
      [noun.toUpperCase()]: ({ name }) => name,
      NAMESPACE: ({ namespace }) => (summary.namespaces.length > 1 ? namespace : ''),
      ...own,
    };
    const cellsOf = (row: Row): string[] => Object.values(columns).map((cell) => cell(row));
    return { noun, count, header: Object.keys(columns), rows: rows.map(cellsOf) };
  };
  const lockTable = (noun: string, page: Page<LockView>, own: Columns<LockView>): TextTable => ({
    ...table(noun, page, own),
    notes: page.rows.map((lock) => notesOn(lock.name, lock, now)),
  });
  return [
    lockTable('lock', first.locks, {
      KIND: ({ kind }) => (kind === 'mutex' ? '' : wordFor(kind)),
      HOLDER: holdersOf,
      'HELD FOR': (lock) => heldFor(lock, now),
      'TIME LEFT': ({ holders: [first = {}], holderCount }) =>
        holderCount > 1 ? '' : timeLeftText(first, now),
      WAITERS: (lock) => waitersOf(lock, now),
    }),
    table('queue', first.queues, {
      READY: ({ jobs }) => numberText(jobs.ready),
      OLDEST: ({ oldestSince }) => ageOf(oldestSince, now),
      RUNNING: ({ jobs }) => numberText(jobs.running),
      GROUPED: ({ jobs }) => unlessZero(jobs.grouped),
      DELAYED: ({ jobs }) => unlessZero(jobs.delayed),
      HELD: ({ jobs }) => unlessZero(jobs.held),
      DEAD: ({ jobs }) => unlessZero(jobs.dead),
      WORKERS: ({ isPaused, processes }) => (isPaused ? 'paused' : numberText(processes)),
      'IN/DONE PER MIN': ({ perMinute }) => (perMinute ? `${perMinute.enqueued}/${perMinute.completed}` : ''),
      'PAUSED GROUPS': ({ pausedGroups }) => (pausedGroups ? firstOf(pausedGroups) : ''),
      WHY: ({ problem, note }) => problem?.title ?? note ?? '',
    }),
    lockTable('election', first.elections, {
      LEADER: holdersOf,
      VALUE: ({ holders }) => holders[0]?.value ?? '',
      FOR: (lock) => heldFor(lock, now),
      CANDIDATES: ({ waiterCount }) => numberText(waiterCount),
    }),
    table('group', first.groups, {
      MEMBERS: ({ memberCount }) => numberText(memberCount),
      SHARDS: ({ shardCount = 0 }) => unlessZero(shardCount),
      'WITHOUT OWNER': ({ orphanShards = [] }) => unlessZero(orphanShards.length),
    }),
    table('gate', first.gates, {
      'CLOSED BY': ({ closedBy }) => closedBy?.name ?? 'another program',
      FOR: ({ since }) => ageOf(since, now),
    }),
    table('barrier', first.barriers, {
      KIND: ({ kind }) => barrierKinds[kind],
      PHASE: ({ phase, brokenBy }) => (brokenBy ? `${phase} (broken)` : phase),
      PARTIES: ({ arrived, required }) =>
        numberText(arrived) + (required === undefined ? '' : ` of ${numberText(required)}`),
      FOR: ({ since }) => ageOf(since, now),
      ARRIVED: ({ phase, parties, arrived }) => (phase === 'arriving' ? partiesOf(parties, arrived) : ''),
      INSIDE: ({ phase, parties, arrived, awaited = [], awaitedCount = 0 }) =>
        phase === 'inside' ? partiesOf(parties, arrived) : partiesOf(awaited, awaitedCount),
    }),
    table('rate limiter', first.rateLimiters, {
      RATE: ({ rate }) => (rate ? `${numberText(rate.max)} per ${exactDurationText(rate.perMs)}` : ''),
      USED: ({ used }) => numberText(used),
      WAITERS: (limiter) => waitersOf(limiter, now),
    }),
  ].filter(({ count }) => count > 0);
}

const barrierKinds: Readonly<Record<BarrierView['kind'], string>> = {
  cyclicBarrier: 'cyclic',
  doubleBarrier: 'double',
  latch: 'latch',
};

function partiesOf(parties: readonly PartyView[], count: number): string {
  const names = parties
    .slice(0, 2)
    .map(({ holder, id }) => `${holder?.name ?? 'another program'}${id === undefined ? '' : ` (${id})`}`);
  return firstOf({ names, count });
}

function waitersOf(
  {
    waiterCount,
    waiters,
    oldestSince = waiters[0]?.since,
  }: Pick<LockView, 'waiterCount' | 'waiters' | 'oldestSince'>,
  now: number,
): string {
  return [unlessZero(waiterCount), ageOf(oldestSince, now)].filter(Boolean).join(', for ');
}

function firstOf({ names, count }: { readonly names: readonly string[]; readonly count: number }): string {
  return names.join(', ') + (count > names.length ? ` +${numberText(count - names.length)}` : '');
}

function unlessZero(number: number): string {
  return number === 0 ? '' : numberText(number);
}

function holdersOf({ holders: [first], holderCount }: LockView): string {
  if (!first) return 'none';
  if (first.owner !== undefined) return `${first.owner} (reserved)`;
  const name = first.holder?.name ?? 'another program';
  return holderCount > 1 ? `${name} +${numberText(holderCount - 1)}` : name;
}

/**
 * A holder records `heldSince` only after a few seconds. Until then, the age of its ticket is an upper bound.
 */
function heldFor({ holders: [first] }: LockView, now: number): string {
  if (first?.heldSince !== undefined) return ageOf(first.heldSince, now);
  return first?.since === undefined ? '' : `≤ ${ageOf(first.since, now)}`;
}
