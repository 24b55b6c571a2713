/** Checks `maxHoldMs`. The rule `section` covers the holders that stop within the safety margin. */
import { ticketNameIn } from '../../../../src/base/keys.js';
import type { Evidence } from '../../workload/workload.js';
import { numberOf, textOf } from '../facts.js';
import { aftereffectsMs, InjectedFaults, latencyOf, maxLatencyMs, nemesis } from '../injected-faults.js';
import { type Lifetime, lifetimesOf } from '../lifetimes.js';
import { type Note, notesOf, type Operation, operationsOf, type Violation } from '../record.js';

/** The range of the clients' clock rates. */
const [slowest, fastest] = [0.9, 1.1];
const roundingMs = 1;
/** A release may wait for a few other requests, so it takes this many messages. */
const releaseMessages = 8;
const minLatencyMs = 20;

/** The locks that have a lock delay. */
interface DelayedLocks {
  readonly prefix: string;
  readonly delayMs: number;
}

export function checkMaxHold({ entries, changes, ttlMs }: Evidence, delayed: DelayedLocks): Violation[] {
  const notes = notesOf(entries);
  const lifetimes = lifetimesOf(changes);
  const operations = operationsOf(entries);
  const closes = operations.filter(({ call }) => call === 'close' || call === 'shutdown');
  const faults = new InjectedFaults(entries);
  const sections = operations.filter(({ call }) => call === 'section');
  const marginMs = Math.max(ttlMs / 5, 500);
  const violations: Violation[] = [];
  for (const { what, client, on, at, facts } of notes) {
    const [key, token] = [textOf(facts, 'key'), numberOf(facts, 'token')];
    const report = (rule: string, problem: string): void =>
      void violations.push({ rule, what: `${client} (${key}, token ${token}) at ${at}: ${problem}` });
    if (what === 'overdue' && numberOf(facts, 'overdueMs') > roundingMs)
      report('max-hold', `${textOf(facts, 'belief')} ${textOf(facts, 'overdueMs')} ms after the limit`);
    if (what !== 'limit reached') continue;
    if (numberOf(facts, 'earlyMs') > roundingMs)
      report('max-hold', `the hold is lost ${textOf(facts, 'earlyMs')} ms before the limit`);
    const dueWith = (latencyMs: number): number =>
      at + marginMs / slowest + releaseMessages * Math.max(minLatencyMs, latencyMs);
    const dueAt = dueWith(latencyOf(faults.delaying({ from: at, to: dueWith(maxLatencyMs) }, client)));
    // A callback that outlasts the drain timeout keeps its ticket until the lease expires.
    const isClosed = closes.some((close) => close.on === on && close.returnedAt < dueAt);
    // The rule `available` covers a client that may be late, because some hung holders never release.
    const mayBeLate =
      isClosed ||
      faults.mayHaveCrashed({ from: at - roundingMs, to: dueAt }, client) ||
      notes.some((note) => note.at < dueAt && blocks(note, client, at));
    const tickets = lifetimes.filter(
      (each) => each.createRevision === token && ticketNameIn(each.key) === ticketNameIn(key),
    );
    for (const ticket of tickets) {
      if (ticket.deletedAt > dueAt && !mayBeLate)
        report('max-hold-hung', `the ticket stays for ${ticket.deletedAt - at} ms after the limit`);
      if (!ticket.key.startsWith(delayed.prefix)) continue;
      const gapMs = nextSectionAt(ticket, sections) - ticket.deletedAt;
      // The marker of the delay is on a contender's lease.
      const isRevoked = faults.mayHaveRevoked({
        from: ticket.deletedAt + roundingMs,
        to: ticket.deletedAt + gapMs,
      });
      if (gapMs < delayed.delayMs / fastest - roundingMs && !isRevoked)
        report('delay', `the next holder starts ${gapMs} ms after the ticket was deleted`);
    }
  }
  return violations;
}

/** Returns whether a client's own computation, or a permanent fault, may delay a release that starts at `from`. */
function blocks({ client: source, what, at, facts }: Note, client: string, from: number): boolean {
  if (source !== nemesis) return source === client && what === 'computes' && from < at + aftereffectsMs;
  const slots = (facts['exceptSlots'] ?? []) as readonly number[];
  return slots.some((slot) => client.startsWith(`c${slot}.`));
}

/** Returns when work first started under a later ticket of the same wait queue, or Infinity. */
function nextSectionAt({ key, createRevision }: Lifetime, sections: readonly Operation[]): number {
  const prefix = key.slice(0, key.lastIndexOf('/') + 1);
  const next = sections.find(
    ({ input }) =>
      numberOf(input, 'token') > createRevision &&
      (input['keys'] as readonly string[]).some((each) => each.startsWith(prefix)),
  );
  return next?.invokedAt ?? Infinity;
}
