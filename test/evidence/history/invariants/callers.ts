/**
 * Checks what applications observe. The tickets in etcd can be correct while two callers both work under one
 * lock. In these histories, `on` identifies the Conclave that made a call, and `client` its process.
 */
import { grouped } from '../../workload/grouped.js';
import type { Evidence } from '../../workload/workload.js';
import { numberOf, parseFacts, textOf } from '../facts.js';
import { type Lifetime, lifetimesOf } from '../lifetimes.js';
import {
  type Change,
  type Facts,
  type Note,
  notesOf,
  type Operation,
  operationsOf,
  type Violation,
} from '../record.js';

interface History extends Evidence {
  readonly lifetimes: readonly Lifetime[];
  /** Returns the calls with this name. `returnedAt` is when the caller continued, whatever the outcome. */
  readonly calls: (name: string) => readonly Operation[];
  readonly notes: (what: string) => readonly Note[];
}

const checks = {
  section: (history: History) => [...overlappingSections(history), ...unprotectedSections(history)],
  deadline: overdueCallbacks,
  callers: incompleteRounds,
  loss: falseLosses,
  taken: falseContention,
};

export function checkCallers(evidence: Evidence): Violation[] {
  const { entries, changes } = evidence;
  const returns = new Map(entries.filter((entry) => entry.kind === 'return').map(({ id, at }) => [id, at]));
  const operations = operationsOf(entries).map((each) => ({
    ...each,
    returnedAt: returns.get(each.id) ?? Infinity,
  }));
  const calls = grouped(operations, ({ call }) => call);
  const notes = grouped(notesOf(entries), ({ what }) => what);
  const history: History = {
    ...evidence,
    lifetimes: lifetimesOf(changes),
    calls: (name) => calls.get(name) ?? [],
    notes: (what) => notes.get(what) ?? [],
  };
  return Object.entries(checks).flatMap(([rule, check]) =>
    [...check(history)].map((what) => ({ rule, what })),
  );
}

function* overlappingSections(history: History): Generator<string> {
  const sections = history.calls('section').flatMap((section) =>
    textsOf(section.input, 'keys').map((key) => ({
      resource: key.slice(0, key.lastIndexOf('/')),
      owner: section.on,
      share: numberOf(section.input, 'share'),
      from: section.invokedAt,
      to: Math.min(section.returnedAt, excusedFrom(history, section, key)),
    })),
  );
  for (const [resource, all] of grouped(sections, (section) => section.resource)) {
    for (const { from: at } of all) {
      const running = all.filter(({ from, to }) => from <= at && at < to);
      if (running.reduce((sum, { share }) => sum + share, 0) > 1)
        yield `${running.map(({ owner }) => owner).join(',')} work under ${resource} together at ${at}`;
    }
  }
}

/** Finds the sections that would have overlapped if another caller had been waiting. */
function* unprotectedSections(history: History): Generator<string> {
  for (const section of history.calls('section')) {
    const key = textOf(section.input, 'key');
    const deletedAt = ticketOf(history, section.input)?.deletedAt ?? 0;
    if (deletedAt < Math.min(section.returnedAt, excusedFrom(history, section, key)))
      yield `${section.on} still works under ${key} when it is released at ${deletedAt}`;
  }
}

/** Returns when a section's ticket was deleted for a reason that allows an overlap, or Infinity. */
function excusedFrom(history: History, { on, input }: Operation, key: string): number {
  const { calls, notes, lifetimes, namespace } = history;
  const ticket = ticketOf(history, { ...input, key });
  if (!ticket) return Infinity;
  const { lease, deletedAt, deleteRevision } = ticket;
  const earlier = (...names: string[]): Operation[] =>
    names.flatMap(calls).filter(({ invokedAt }) => invokedAt < deletedAt);
  const isForced = earlier('forceRelease').some(
    (call) => call.input['key'] === input['key'] && call.input['token'] === input['token'],
  );
  const isReleasedByClose =
    input['isInCallback'] === false && earlier('close', 'shutdown').some((call) => call.on === on);
  // A lease that `close` revokes is not a lost session.
  const isSessionLost =
    lifetimes.some(
      (lifetime) =>
        lifetime.key === `${namespace}/session/${lease.padStart(16, '0')}` &&
        lifetime.deleteRevision <= deleteRevision,
    ) && !notes('session closed').some(({ facts, at }) => facts['lease'] === lease && at < deletedAt);
  return isForced || isReleasedByClose || isSessionLost ? deletedAt : Infinity;
}

function* overdueCallbacks(history: History): Generator<string> {
  for (const { on, at, facts } of history.notes('callback')) {
    const [key, openLease] = [textOf(facts, 'key'), facts['openLease']];
    const isOfEarlierSession = typeof openLease === 'string' && !isOfSession(history, key, openLease);
    if (facts['isOverdue'] === true || isOfEarlierSession)
      yield `${on} starts a callback at ${at}, after the deadline of ${key}`;
  }
}

/** Returns whether a ticket is named after this lease, or after an extension of its session. */
function isOfSession({ changes, namespace }: History, ticket: string, lease: string): boolean {
  const isOwnExtension = (change: Change): boolean =>
    change.type === 'put' &&
    change.key === `${namespace}/session/${change.lease.padStart(16, '0')}` &&
    ticket.includes(change.lease) &&
    change.value.includes(`"extends":"${lease.padStart(16, '0')}"`);
  return ticket.includes(lease) || changes.some(isOwnExtension);
}

/**
 * A round may count a call that has rejected, because its withdrawal can be late. It must not count more
 * tickets of a client than that client has callers. All calls with the same party id are one caller.
 */
function* incompleteRounds({ changes, calls, notes }: History): Generator<string> {
  const partyIds = new Map(notes('party id').map(({ on, facts }) => [on, textOf(facts, 'id')]));
  const arrivals = grouped(calls('arrive'), ({ on }) => on);
  for (const { key, value, at } of changes.filter((change) => /-barrier\/[^/]+\/out\//.test(change.key))) {
    const outcome = parseFacts(value);
    if (outcome['kind'] !== 'tripped') continue;
    const byClient = grouped(outcome['parties'] as readonly Facts[], (party) => {
      const [lease = ''] = textOf(party, 'ticket').split('-');
      return arrivals.has(lease) ? lease : textOf(party, 'holder');
    });
    const callers = [...byClient].flatMap(([client, tickets]) => {
      const earlier = arrivals.get(client)?.filter(({ invokedAt }) => invokedAt < at);
      const names = earlier?.map(
        ({ input }) => partyIds.get(client) ?? `${client} ${textOf(input, 'caller')}`,
      );
      return [...new Set(names)].slice(0, tickets.length);
    });
    const distinct = new Set(callers).size;
    const parties = numberOf(calls('arrive')[0]?.input ?? {}, 'parties');
    if (distinct !== parties)
      yield `${key} trips at ${at} with ${distinct} distinct callers for ${parties} parties`;
  }
}

function* falseLosses(history: History): Generator<string> {
  const { notes, ttlMs, closedAt = Infinity } = history;
  for (const { on, at, facts } of notes('loss reported')) {
    const report = `${textOf(facts, 'method')} of ${on} reports the loss of ${textOf(facts, 'key')} at ${at}`;
    const deletedAt = ticketOf(history, facts)?.deletedAt ?? 0;
    // A lost session revokes its lease only after the safety margin, and the run may end before that.
    const isRevocationPending = facts['hasSessionEnded'] === true && closedAt < at + ttlMs;
    if (deletedAt >= closedAt && !isRevocationPending) yield `${report}, but the ticket stays`;
    // The end of a callback or client deletes the ticket even if the report was false.
    else if (deletedAt > at && facts['isSignaled'] === false && facts['method'] !== 'release')
      yield `${report}, but the ticket exists and the signal has not aborted`;
  }
}

/**
 * The evidence for "taken" is a ticket that existed during the call. It can also be an earlier ticket of a task
 * that is still using the lock through the same client, because that task may not know of its deletion yet.
 */
function* falseContention({ calls, lifetimes, namespace }: History): Generator<string> {
  for (const { on, client, input, output, invokedAt, returnedAt } of calls('tryAcquire')) {
    if (output['isTaken'] !== true) continue;
    const prefixes = textsOf(input, 'prefixes');
    const hasEvidence = prefixes.some((prefix) => {
      const oldestUse = calls('use').find(
        (use) =>
          use.on === on && use.returnedAt > invokedAt && textsOf(use.input, 'prefixes').includes(prefix),
      );
      const ownSince = Math.min(invokedAt, oldestUse?.invokedAt ?? Infinity);
      return lifetimes
        .filter(({ key, createdAt }) => key.startsWith(`${namespace}/${prefix}`) && createdAt < returnedAt)
        .some((ticket) => ticket.deletedAt > (holderOf(ticket) === client ? ownSince : invokedAt));
    });
    if (!hasEvidence)
      yield `${on} finds ${prefixes.join(',')} taken at ${returnedAt}, without a holder or waiter`;
  }
}

function ticketOf({ lifetimes }: History, { key, token }: Facts): Lifetime | undefined {
  return lifetimes.find((lifetime) => lifetime.key === key && lifetime.createRevision === token);
}

function holderOf({ versions }: Lifetime): string {
  const { holder = {} } = parseFacts(versions[0]?.value ?? '');
  return textOf(holder as Facts, 'name');
}

function textsOf(facts: Facts, name: string): readonly string[] {
  const value = facts[name];
  return Array.isArray(value) ? value.map(String) : [];
}
