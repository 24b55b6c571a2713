import { numberOf, parseFacts, textOf } from '../facts.js';
import { admissions, type WaitQueueEvidence, ticketsOf, weightIn } from '../wait-queue.js';
import { versionAt, type Lifetime } from '../lifetimes.js';
import type { Change, Facts, Operation, Violation } from '../record.js';

/**
 * I3: checks the writes to one application key under the guard of a hold. Each value is the JSON
 * `{ token, client, n }`.
 *
 * - Each write was applied while the ticket of its token existed and was admitted. An exclusive holder's
 *   write never follows a write with a larger token. A shared holder's write never follows an exclusive
 *   holder's write with a larger token.
 * - Each acknowledged write is stored at the revision that was returned. The only other writes are those with
 *   an unknown outcome, so the number of writes is at least the acknowledged count and at most that plus the
 *   unknown count.
 * - `n` counts the writes. Consecutive writes by exclusive holders increase it by one; otherwise a write was
 *   lost.
 *
 * @param register the application key
 */
export function checkRegister(evidence: WaitQueueEvidence, register: string): Violation[] {
  const { kind, operations, changes } = evidence;
  const violations: Violation[] = [];
  const report = (what: string): void => void violations.push({ rule: 'I3', what });
  const tickets = ticketsOf(evidence);
  const ticketOf = new Map(tickets.map((ticket) => [ticket.createRevision, ticket]));
  const admitted = admissions(kind, tickets);
  const puts = changes.filter(({ key, type }) => key === register && type === 'put');
  /** The largest token so far among exclusive holders, and among all holders. */
  let [latestAlone, latest] = [0, 0];
  let last = { n: 0, isAlone: true };
  for (const { revision, value } of puts) {
    const facts = parseFacts(value);
    const [token, n] = [numberOf(facts, 'token'), numberOf(facts, 'n')];
    const ticket = ticketOf.get(token);
    if (!mayWrite(ticket, admitted, revision))
      report(`the write at revision ${revision} has token ${token}, which did not hold then`);
    const version = ticket && versionAt(ticket, revision - 1);
    const isAlone = version !== undefined && weightIn(kind, version.value) === kind.capacity;
    const before = isAlone ? latest : latestAlone;
    if (token < before)
      report(`the write at revision ${revision} has token ${token}, after one with ${before}`);
    if (isAlone && last.isAlone && n !== last.n + 1)
      report(`the write at revision ${revision} stores ${n}, after ${last.n}`);
    last = { n, isAlone };
    latest = Math.max(latest, token);
    if (isAlone) latestAlone = Math.max(latestAlone, token);
  }
  const writes = operations.filter(({ call }) => call === 'write');
  checkResults(writes, puts, report);
  return violations;
}

/** A guarded write is one transaction, so its comparisons see the state before its own revision. */
function mayWrite(
  ticket: Lifetime | undefined,
  admitted: ReadonlyMap<Lifetime, number>,
  revision: number,
): boolean {
  if (!ticket) return false;
  return (admitted.get(ticket) ?? Infinity) < revision && revision <= ticket.deleteRevision;
}

function checkResults(
  writes: readonly Operation[],
  puts: readonly Change[],
  report: (what: string) => void,
): void {
  const putAt = new Map(puts.map((put) => [put.revision, put]));
  const acknowledged = writes.filter(({ outcome }) => outcome === 'ok');
  for (const { client, input, output } of acknowledged) {
    const revision = numberOf(output, 'revision');
    const facts = parseFacts(putAt.get(revision)?.value ?? '');
    const token = numberOf(input, 'token');
    if (numberOf(facts, 'token') !== token || textOf(facts, 'client') !== client)
      report(
        `the write of ${client} under token ${token} was confirmed at revision ${revision}, but is not stored`,
      );
  }
  checkCounts(writes, puts, report);
}

/**
 * Counts per token. Otherwise one holder's rejected write could pass for another's write with an unknown
 * outcome.
 */
function checkCounts(
  writes: readonly Operation[],
  puts: readonly Change[],
  report: (what: string) => void,
): void {
  const put = count(puts.map(({ value }) => writerOf(parseFacts(value))));
  const countWrites = (wanted: Operation['outcome']): Map<string, number> =>
    count(
      writes
        .filter(({ outcome }) => outcome === wanted)
        .map(({ client, input }) => writerOf({ ...input, client })),
    );
  const [ok, maybe] = [countWrites('ok'), countWrites('unknown')];
  for (const writer of new Set([...put.keys(), ...ok.keys()])) {
    const times = put.get(writer) ?? 0;
    const acknowledged = ok.get(writer) ?? 0;
    const unknown = maybe.get(writer) ?? 0;
    if (times < acknowledged || times > acknowledged + unknown)
      report(`${writer}: ${times} writes, ${acknowledged} acknowledged and ${unknown} unknown`);
  }
}

function writerOf(facts: Facts): string {
  return `${textOf(facts, 'client')} under token ${numberOf(facts, 'token')}`;
}

function count(names: readonly string[]): Map<string, number> {
  const counts = new Map<string, number>();
  for (const name of names) counts.set(name, (counts.get(name) ?? 0) + 1);
  return counts;
}
