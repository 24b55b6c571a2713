import { ConflictError } from '../base/errors.js';
import { toText } from '../base/bytes.js';
import type { KeyValue } from '../store/model/results.js';
import { readContent } from './ticket-value.js';

/**
 * May this ticket pass now, given the older ones? Pure.
 *
 * Lemma: a rule looks only at older tickets, and what an older ticket asks for never grows. Nobody can become older. So
 * once a rule has held at some revision at which my ticket stood, it holds for as long as my ticket stands: evidence may
 * be old, and may come from any member. A new rule must keep this: no younger ticket may ever forbid an older one.
 *
 * @throws ConflictError if this ticket can never pass: it is given up then, or it would block the line for ever
 */
export type Rule = (older: readonly KeyValue[], mine: KeyValue) => boolean;

/**
 * A rule that depends on what is stored beside the tickets, a limit for example.
 *
 * The lemma says nothing about settings: one may change right after it was read, and a ticket that has passed is not asked
 * again. So this is only right where a ticket may keep what it got under former settings. It can let more tickets pass once
 * something is stored. It cannot decide who does a thing: two would read "not done yet" before either has written.
 */
export interface RuleBySettings {
  /** To be said by whoever writes the rule: a ticket that was let pass stays right, whatever is stored later. */
  readonly grantsOutliveChanges: true;
  /** @param settings what is stored with the line, besides the tickets */
  readonly given: (settings: readonly KeyValue[]) => Rule;
}

/** @throws ConflictError if this ticket can never pass */
export function isAdmitted(
  rule: Rule | RuleBySettings,
  older: readonly KeyValue[],
  mine: KeyValue,
  settings: readonly KeyValue[],
): boolean {
  return typeof rule === 'function' ? rule(older, mine) : rule.given(settings)(older, mine);
}

/** Mutex, election, each line of a multi-lock: the oldest ticket holds. */
export const noOlderTicket: Rule = (older) => older.length === 0;

/**
 * Read/write lock: readers share, a writer is alone. A waiting writer keeps the readers behind it waiting, so it is not
 * starved.
 */
export const readersShare: Rule = (older, mine) =>
  isReader(mine) ? older.every(isReader) : older.length === 0;

/** A ticket that does not say that it only reads is a writer's. */
function isReader(ticket: KeyValue): boolean {
  return readContent(ticket)?.mode === 'read';
}

/**
 * Semaphore: the permits of all older tickets and mine are within the limit. First come, first served. Who has permits keeps
 * them when the limit is made smaller.
 */
export const withinLimit: RuleBySettings = {
  grantsOutliveChanges: true,
  given: (settings) => {
    const limit = limitIn(settings);
    if (limit === undefined)
      throw new ConflictError('the semaphore has no limit: it was never set, or somebody deleted it');
    return (older, mine) => {
      const wanted = weightOf(mine);
      if (wanted > limit) {
        throw new ConflictError(
          `${wanted} permits are wanted, the semaphore's limit is ${limit}: they would never be free`,
        );
      }
      return fits(older, mine, limit);
    };
  },
};

const rulesByLimit = new Map<number, Rule>();

/**
 * At most so many: for lines whose limit each program brings along. While they disagree, the largest limit counts.
 *
 * @returns the same rule for the same limit
 */
export function amongTheFirst(limit: number): Rule {
  const rule = rulesByLimit.get(limit) ?? ((older) => older.length < limit);
  rulesByLimit.set(limit, rule);
  return rule;
}

const rulesByTotal = new Map<number, Rule>();

/**
 * The permits of all older tickets and mine are so many at most: for lines whose limit each program brings along.
 *
 * @returns the same rule for the same limit
 */
export function withinTotal(limit: number): Rule {
  const rule = rulesByTotal.get(limit) ?? ((older, mine) => fits(older, mine, limit));
  rulesByTotal.set(limit, rule);
  return rule;
}

/** Looks no further than it takes: thousands may wait. */
function fits(older: readonly KeyValue[], mine: KeyValue, limit: number): boolean {
  let total = weightOf(mine);
  return older.every((ticket) => (total += weightOf(ticket)) <= limit);
}

/** How many permits a ticket takes. One that does not say (of another program) takes them all: the safe side. */
export function weightOf(ticket: KeyValue): number {
  return readContent(ticket)?.weight ?? Infinity;
}

export function totalWeight(tickets: readonly KeyValue[]): number {
  return tickets.reduce((sum, ticket) => sum + weightOf(ticket), 0);
}

/** Below a semaphore's prefix: how many permits there are. */
const limitName = 'limit';
/** Below a semaphore's prefix: how many were taken, or could be, when the limit was last changed. */
export const limitBefore = 'before';

/** The limit as stored beside the tickets; undefined if there is none, or if it is no number. */
export function limitIn(settings: readonly KeyValue[]): number | undefined {
  return countIn(settings, limitName);
}

/** When it was set; 0n if there is none. */
export function limitRevisionIn(settings: readonly KeyValue[]): bigint {
  return settingIn(settings, limitName)?.modRevision ?? 0n;
}

function settingIn(settings: readonly KeyValue[], name: string): KeyValue | undefined {
  return settings.find(({ key }) => toText(key).endsWith(`/${name}`));
}

function countIn(settings: readonly KeyValue[], name: string): number | undefined {
  const stored = settingIn(settings, name);
  if (!stored) return undefined;
  const text = toText(stored.value);
  const count = Number(text);
  // As we write it: takes compare the text.
  return Number.isInteger(count) && count > 0 && String(count) === text ? count : undefined;
}

/** What of a line one revision shows. */
export interface LineContents {
  readonly tickets: readonly KeyValue[];
  readonly settings: readonly KeyValue[];
}

/** A line divided by its rule. */
export interface LineDivision {
  readonly holders: readonly KeyValue[];
  readonly waiters: readonly KeyValue[];
}

/** Who holds and who waits, in the line's order. Those who can never pass wait, if only until they notice. */
export function divide(rule: Rule | RuleBySettings, { tickets, settings }: LineContents): LineDivision {
  return partition(tickets, (mine, older) => isAdmittedNow(rule, older, mine, settings));
}

/**
 * The same for permits, of which more may be taken than the limit allows since it was made smaller. Whether a ticket from
 * before was let pass then cannot be told from outside; it counts as a holder if it would have fitted.
 */
export function dividePermits({ tickets, settings }: LineContents): LineDivision {
  const before = countIn(settings, limitBefore) ?? 0;
  const changedAt = limitRevisionIn(settings);
  return partition(
    tickets,
    (mine, older) =>
      isAdmittedNow(withinLimit, older, mine, settings) ||
      (mine.createRevision < changedAt && totalWeight(older) + weightOf(mine) <= before),
  );
}

function partition(
  tickets: readonly KeyValue[],
  holds: (mine: KeyValue, older: readonly KeyValue[]) => boolean,
): LineDivision {
  const holders: KeyValue[] = [];
  const waiters: KeyValue[] = [];
  tickets.forEach((mine, place) => (holds(mine, tickets.slice(0, place)) ? holders : waiters).push(mine));
  return { holders, waiters };
}

/** False for a ticket that can never pass. */
function isAdmittedNow(...line: Parameters<typeof isAdmitted>): boolean {
  try {
    return isAdmitted(...line);
  } catch (error) {
    if (error instanceof ConflictError) return false;
    throw error;
  }
}
