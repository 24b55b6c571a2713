/** Matches the calls of `tryReserve` and `unreserve` with etcd's history. I4 checks the holds behind a reservation. */
import type { Evidence } from '../../workload/workload.js';
import { numberOf, parseFacts, textOf } from '../facts.js';
import { InjectedFaults } from '../injected-faults.js';
import { existsAt, type Lifetime, lifetimesDirectlyUnder, lifetimesOf } from '../lifetimes.js';
import { type Change, type Facts, type Operation, operationsOf, type Violation } from '../record.js';

/** A put or delete of a reservation's ticket. */
interface Write extends Change {
  readonly ticket: Lifetime;
  /** The client whose receipt is in the same transaction. An expiry has none, and neither has a delete over quota. */
  readonly client: string | undefined;
}

interface History extends Evidence {
  readonly faults: InjectedFaults;
  /** All tickets of the mutex, including those of holds. */
  readonly tickets: readonly Lifetime[];
  readonly writes: readonly Write[];
  readonly operations: readonly Operation[];
  /** The writes that a call has reported. */
  readonly confirmed: ReadonlyMap<Write, Operation>;
}

const roundingMs = 1;

const checks = {
  'reservation-owner': sharedReservations,
  'reservation-write': unexplainedWrites,
  'reservation-end': earlyEnds,
  'reservation-result': (history: History) => [...falseSuccesses(history), ...falseFailures(history)],
};

/** @param prefix the prefix of the mutex's tickets */
export function checkReservations(evidence: Evidence, prefix: string): Violation[] {
  const tickets = lifetimesDirectlyUnder(lifetimesOf(evidence.changes), prefix);
  const operations = operationsOf(evidence.entries);
  const writes = writesOf(
    evidence.changes,
    tickets.filter((ticket) => ownerOf(ticket) !== ''),
  );
  const faults = new InjectedFaults(evidence.entries);
  const history = {
    ...evidence,
    faults,
    tickets,
    operations,
    writes,
    confirmed: confirm(writes, operations),
  };
  return Object.entries(checks).flatMap(([rule, check]) =>
    [...check(history)].map((what) => ({ rule, what })),
  );
}

function* sharedReservations({ writes, tickets }: History): Generator<string> {
  for (const { type, ticket, revision, value } of writes) {
    if (type !== 'put') continue;
    if (parseFacts(value)['owner'] !== ownerOf(ticket))
      yield `${ticket.key} changes its owner at revision ${revision}`;
    const older = tickets.find((each) => each !== ticket && existsAt(each, ticket.createRevision));
    if (older) yield `${ticket.key} is written at revision ${revision}, but was created behind ${older.key}`;
  }
}

/** Each write that no call has reported needs its own call with an unknown outcome. */
function* unexplainedWrites({ writes, operations, confirmed }: History): Generator<string> {
  const unused = new Set(operations.filter(({ outcome }) => outcome === 'unknown'));
  for (const write of writes) {
    if (confirmed.has(write) || (write.type === 'delete' && write.client === undefined)) continue;
    const candidates = [...unused].filter((call) => mayCause(call, write));
    // A call with a token can explain fewer of the later writes.
    const cause = candidates.find(({ input }) => 'token' in input) ?? candidates[0];
    if (cause) unused.delete(cause);
    else yield `no call explains the ${write.type} of ${write.key} at revision ${write.revision}`;
  }
}

function* earlyEnds({ writes, operations, confirmed, faults }: History): Generator<string> {
  const causesOf = (write: Write): Operation[] => {
    const call = confirmed.get(write);
    return call ? [call] : operations.filter((each) => each.outcome === 'unknown' && mayCause(each, write));
  };
  for (const end of writes.filter(({ type }) => type === 'delete')) {
    const isForced = operations.some(
      (each) => each.call === 'forceRelease' && each.input['ticket'] === end.key && each.invokedAt < end.at,
    );
    const isRevoked = faults.mayHaveRevoked({ from: end.at, to: end.at });
    const isUnreserved = causesOf(end).some(
      ({ invokedAt }) => end.client !== undefined || faults.mayBeOverQuota({ from: invokedAt, to: end.at }),
    );
    if (isForced || isRevoked || isUnreserved) continue;
    const last = writes.findLast(({ type, ticket }) => type === 'put' && ticket === end.ticket);
    if (!last) continue;
    const causes = causesOf(last);
    // Only a shorter extension that did not precede a call releases the reservation from that call's promise.
    const resolved = operations.filter(
      (call) =>
        returns(call, last) && (last.at < call.invokedAt || ttlOf(last) >= numberOf(call.input, 'ttlMs')),
    );
    const promises = [
      ...resolved.map(promiseOf),
      ...(causes.length > 0 ? [Math.min(...causes.map(promiseOf))] : []),
    ];
    const earlyMs = Math.max(...promises) - end.at;
    if (earlyMs > roundingMs) yield `${end.key} ends ${earlyMs} ms early, at revision ${end.revision}`;
  }
}

function promiseOf({ invokedAt, input }: Operation): number {
  return invokedAt + numberOf(input, 'ttlMs');
}

/** Returns the TTL of an extension's lease, or 0 if its release does not record it. */
function ttlOf({ value }: Write): number {
  return Number(parseFacts(value)['ttlMs'] ?? 0);
}

function returns({ call, output }: Operation, { key, ticket }: Write): boolean {
  return call === 'tryReserve' && output['key'] === key && output['token'] === ticket.createRevision;
}

/** A call without a write needs two during the call, because only the second one's lease is certainly newer. */
function* falseSuccesses({ operations, confirmed, writes }: History): Generator<string> {
  const explained = new Set(confirmed.values());
  for (const call of operations) {
    if (!reportsWrite(call) || explained.has(call)) continue;
    const during = writes.filter(
      (write) =>
        write.type === 'put' &&
        returns(call, write) &&
        write.at >= call.invokedAt &&
        write.at <= call.returnedAt,
    );
    if (!during.slice(1).some((write) => ttlOf(write) >= numberOf(call.input, 'ttlMs')))
      yield `${describe(call)} succeeds without a write of its own, or an extension that covers it`;
  }
}

/** An owner can extend or end a reservation that outlasts the call, and can reserve a mutex that stays free. */
function* falseFailures({ operations, tickets, faults }: History): Generator<string> {
  for (const operation of operations) {
    const { call, outcome, input, invokedAt, returnedAt } = faults.backdate(operation);
    if (!('owner' in input) || outcome !== 'ok' || reportsWrite(operation)) continue;
    const during = tickets.filter(
      ({ createdAt, deletedAt }) => createdAt < returnedAt && deletedAt > invokedAt,
    );
    const own = during.filter((ticket) => isTargetOf(input, ticket));
    if (own.some(({ createdAt, deletedAt }) => createdAt < invokedAt && deletedAt > returnedAt))
      yield `${describe(operation)} fails although the owner has the reservation`;
    else if (call === 'tryReserve' && !('token' in input) && own.length === during.length)
      yield `${describe(operation)} fails although the mutex has no other ticket`;
  }
}

/** Assigns a write to each call that reported one. A client runs an owner's calls in order, so it is the latest. */
function confirm(writes: readonly Write[], operations: readonly Operation[]): Map<Write, Operation> {
  const confirmed = new Map<Write, Operation>();
  for (const call of operations.filter(reportsWrite).sort((a, b) => a.returnedAt - b.returnedAt)) {
    const candidates = writes.filter((write) => !confirmed.has(write) && mayCause(call, write));
    const write = candidates.findLast(({ client }) => client !== undefined) ?? candidates.at(-1);
    if (write) confirmed.set(write, call);
  }
  return confirmed;
}

function mayCause({ call, client, input, output, invokedAt, returnedAt }: Operation, write: Write): boolean {
  if (write.at < invokedAt || write.at > returnedAt) return false;
  if ((write.client ?? client) !== client || !isTargetOf(input, write.ticket)) return false;
  if (write.type === 'delete') return call === 'unreserve';
  const isReturned = output['token'] === write.createRevision && output['key'] === write.key;
  return call === 'tryReserve' && (isReturned || !('token' in output));
}

function isTargetOf({ owner, token }: Facts, ticket: Lifetime): boolean {
  return owner === ownerOf(ticket) && (token === undefined || token === ticket.createRevision);
}

function reportsWrite({ call, output }: Operation): boolean {
  return call === 'tryReserve' ? 'token' in output : output['hasEnded'] === true;
}

function writesOf(changes: readonly Change[], reservations: readonly Lifetime[]): Write[] {
  const clientByLease = new Map<string, string>();
  const clientByRevision = new Map<number, string | undefined>();
  for (const { type, key, value, lease, revision } of changes) {
    if (type !== 'put') continue;
    if (/\/session\/\w+\/did\//.test(key)) clientByRevision.set(revision, clientByLease.get(lease));
    else if (/\/session\/\w+$/.test(key))
      clientByLease.set(lease, textOf(parseFacts(value)['holder'] as Facts, 'name'));
  }
  return changes.flatMap((change) => {
    const { key, revision } = change;
    const ticket = reservations.findLast((each) => each.key === key && each.createRevision <= revision);
    return ticket ? [{ ...change, ticket, client: clientByRevision.get(revision) }] : [];
  });
}

function ownerOf({ versions }: Lifetime): string {
  return textOf(parseFacts(versions[0]?.value ?? ''), 'owner');
}

function describe({ call, id, returnedAt }: Operation): string {
  return `${call} (${id}) at ${returnedAt}`;
}
