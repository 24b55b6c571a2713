import { numberOf, textOf } from '../history/facts.js';
import { InjectedFaults } from '../history/injected-faults.js';
import { checkUnexpectedErrors } from '../history/invariants/reasons.js';
import { barrierCalls, barrierModel } from '../history/models/barrier.js';
import { type Change, operationsOf, type Operation, type Violation } from '../history/record.js';
import { checkLinearizable } from '../history/wgl.js';
import { grouped } from './grouped.js';
import { type Close, closesIn } from './sometimes-closing.js';
import type { Evidence } from './workload.js';

/** Identifies the barrier to check. */
export interface RoundsOptions {
  readonly kind: 'cyclic' | 'double';
  readonly name: string;
  readonly size: number;
}

interface Party {
  readonly ticket: string;
  readonly holder: string;
}

/** The lifetime of a party's ticket. */
interface Arrival {
  readonly createRevision: number;
  readonly at: number;
  /** When and how the ticket was deleted. Undefined while it exists. */
  end?: { readonly revision: number; readonly how: 'decided' | 'left' | 'died' };
}

/** The stored outcome of a round. */
interface Outcome {
  readonly kind: 'tripped' | 'broken';
  readonly parties: readonly Party[];
  readonly by: Party | undefined;
  readonly at: number;
  readonly revision: number;
}

/**
 * Checks I6, and that all parties of a round receive the same outcome. The holder in a client's tickets is
 * the client's name.
 */
export function checkRounds(evidence: Evidence, options: RoundsOptions): Violation[] {
  const { entries, changes, namespace, lagMs = 0 } = evidence;
  const { kind, name } = options;
  const start = `${namespace}/${kind}-barrier/${name}/`;
  const store = new RoundsInStore(options);
  const expiries = new Set(
    changes
      .filter(({ type, key }) => type === 'delete' && key.startsWith(`${namespace}/session/`))
      .map(({ revision }) => revision),
  );
  for (const all of transactions(changes, start)) store.apply(all, expiries);
  const operations = operationsOf(entries).filter(({ on }) => on === name);
  const closes = closesIn(entries);
  const problems = [
    ...store.problems,
    ...disagreements(operations, store, lagMs),
    ...disagreementsAtClose(closedCalls(operations, evidence, closes), store, options.size),
    ...(kind === 'double' ? earlyLeaves(operations, store, closes) : []),
  ];
  return [
    ...problems.map((what) => ({ rule: 'I6', what })),
    ...earlyPasses(operations, store, options.size),
    ...checkUnexpectedErrors(operations),
  ];
}

/** Replays the barrier's state in etcd, revision by revision. */
class RoundsInStore {
  readonly problems: string[] = [];
  /**
   * The outcomes, by the create revision of the last ticket that they cover. These revisions only increase
   * while any party is present.
   */
  readonly outcomes = new Map<number, Outcome>();
  readonly leaves = new Map<number, Outcome>();
  /** The creations and deletions of the tickets of leaving parties, in order, by round. */
  readonly departures = new Map<number, (Change & { readonly ticket: string })[]>();
  /** The ticket lifetimes, by ticket name. A name that is reused gets its create revision as a suffix. */
  readonly arrivals = new Map<string, Arrival>();
  /** The keys of `arrivals` for each stored name, oldest first. */
  readonly #uses = new Map<string, readonly string[]>();
  readonly #options: RoundsOptions;
  readonly #passed = new Set<string>();
  #latest = 0;
  /** While the `left` key is deleted, a withdrawal only deletes the ticket. */
  #isLeftDeleted = false;

  constructor(options: RoundsOptions) {
    this.#options = options;
  }

  /** @param expiries the revisions at which a session ended */
  apply(
    all: readonly (Change & { readonly path: readonly string[] })[],
    expiries: ReadonlySet<number>,
  ): void {
    const left = all.find(({ path: [keyPrefix] }) => keyPrefix === 'left');
    if (left) this.#isLeftDeleted = left.type === 'delete';
    for (const change of all) {
      const [keyPrefix, name = '', part, ticket = ''] = change.path;
      const hasLeft = left !== undefined || (this.#isLeftDeleted && !expiries.has(change.revision));
      if (keyPrefix === 'in' && change.type === 'put' && change.version === 1) this.#arrive(name, change);
      if (keyPrefix === 'in' && change.type === 'delete')
        this.#leave(this.#lastUse(name), change.revision, hasLeft);
      if (keyPrefix === 'leave' && part === 'in') this.#depart(parseInt(name, 16), { ...change, ticket });
      if (change.type === 'delete') continue;
      if (keyPrefix === 'out') this.#decide(parseInt(name, 16), change);
      if (keyPrefix === 'leave' && part === 'out') this.#decideLeave(parseInt(name, 16), change);
    }
  }

  #arrive(name: string, arrival: Arrival): void {
    const earlier = this.#uses.get(name) ?? [];
    const ticket = earlier.length === 0 ? name : `${name}#${arrival.createRevision}`;
    this.#uses.set(name, [...earlier, ticket]);
    this.arrivals.set(ticket, arrival);
  }

  #lastUse(name: string, matches: (arrival: Arrival) => boolean = () => true): string {
    return this.#uses.get(name)?.findLast((ticket) => matches(this.arrivals.get(ticket)!)) ?? name;
  }

  #leave(ticket: string, revision: number, hasLeft: boolean): void {
    const arrival = this.arrivals.get(ticket);
    if (!arrival) return;
    const isDecided = arrival.createRevision <= this.#latest;
    const others = [...this.arrivals.values()].filter((each) => each !== arrival && !each.end);
    const isLast = others.length === 0 && !isDecided;
    const how = isDecided ? 'decided' : isLast || hasLeft ? 'left' : 'died';
    this.arrivals.set(ticket, { ...arrival, end: { revision, how } });
  }

  #depart(round: number, change: Change & { readonly ticket: string }): void {
    this.departures.set(round, [...(this.departures.get(round) ?? []), change]);
  }

  #decide(round: number, change: Change): void {
    const stored = read(change);
    const isCovered = ({ createRevision }: Arrival): boolean => createRevision <= round;
    const parties = stored.parties.map((each) => ({
      ...each,
      ticket: this.#lastUse(each.ticket, isCovered),
    }));
    const outcome = { ...stored, parties };
    const dead = this.#lastUse(outcome.by?.ticket ?? '', ({ end }) => end?.how === 'died');
    const { revision } = change;
    if (change.version > 1) this.#report(`outcome ${round} was overwritten at revision ${revision}`);
    if (round <= this.#latest) this.#report(`outcome ${round} was written after ${this.#latest}`);
    this.#latest = Math.max(this.#latest, round);
    this.outcomes.set(round, outcome);
    if (outcome.kind === 'tripped') this.#trip(round, outcome);
    else if (this.arrivals.get(dead)?.end?.how !== 'died')
      this.#report(`round ${round} is broken by ${outcome.by?.ticket}, which has not died`);
  }

  #trip(round: number, { parties }: Outcome): void {
    const { kind, size } = this.#options;
    if (parties.length !== size) this.#report(`round ${round} has ${parties.length} parties of ${size}`);
    if (kind === 'double' && [...this.#passed].some((ticket) => this.#exists(ticket)))
      this.#report(`round ${round} has tripped while another one is inside`);
    for (const { ticket, holder } of parties) {
      const label = `${ticket} of ${holder}`;
      if (this.#passed.has(ticket)) this.#report(`${label} passes in round ${round}, and has passed before`);
      const arrival = this.arrivals.get(ticket);
      if (!arrival) this.#report(`${label} is in round ${round}, but never arrived`);
      if (arrival?.end?.how === 'left') this.#report(`${label} is in round ${round}, and had left`);
      // A round is identified by its last party's ticket, so all parties must have been present when that one
      // arrived.
      else if (arrival?.end && arrival.end.revision <= round)
        this.#report(`${label} is in round ${round}, and had gone by revision ${arrival.end.revision}`);
      this.#passed.add(ticket);
    }
  }

  #exists(ticket: string): boolean {
    const arrival = this.arrivals.get(ticket);
    return arrival !== undefined && !arrival.end;
  }

  #decideLeave(round: number, change: Change): void {
    if (this.leaves.has(round)) this.#report(`the leave outcome of round ${round} was written twice`);
    this.leaves.set(round, read(change));
  }

  #report(what: string): void {
    this.problems.push(what);
  }
}

/** Checks that each party's result matches the stored outcome and refers to that party. */
function* disagreements(
  operations: readonly Operation[],
  store: RoundsInStore,
  lagMs: number,
): Generator<string> {
  const positions = new Set<string>();
  for (const { call, client, output, input, error, outcome, id, invokedAt, returnedAt } of operations) {
    const who = `${client} (${id})`;
    const number = numberOf(call === 'enter' ? output : input, 'generation');
    const round = store.outcomes.get(number);
    if (call === 'enter' && outcome === 'ok') {
      const index = numberOf(output, 'index');
      const holder = round?.parties[index]?.holder;
      if (round?.kind !== 'tripped') yield `${who} passed in ${number}, which has not tripped`;
      else if (holder !== client) yield `${who} was number ${index} of ${number}, and that is ${holder}`;
      else if (round.at > returnedAt + lagMs) yield `${who} passed in ${number} before it had tripped`;
      if (positions.has(`${number}/${index}`)) yield `two parties passed in ${number} as number ${index}`;
      positions.add(`${number}/${index}`);
    }
    if (call === 'enter' && error === 'BROKEN_BARRIER') {
      const broken = [...store.outcomes.values()].some(
        ({ kind, at }) => kind === 'broken' && invokedAt < at && at <= returnedAt + lagMs,
      );
      if (!broken) yield `${who} reported a broken round, but none broke after it arrived`;
    }
    if (call === 'leave' && (outcome === 'ok' || error === 'BROKEN_BARRIER')) {
      const reported = outcome === 'ok' ? 'tripped' : 'broken';
      const kind = store.leaves.get(number)?.kind;
      if (kind !== reported) yield `${who} left ${number} as ${reported}, and it is ${kind}`;
    }
  }
}

/** A call that `close` interrupted. */
type ClosedCall = Operation & { readonly lease: string; readonly closedAt: number };

/** Returns the calls that rejected with `ClosedError` while their session was alive and etcd responded in time. */
function closedCalls(
  operations: readonly Operation[],
  { entries, changes }: Evidence,
  closes: ReadonlyMap<string, Close>,
): ClosedCall[] {
  const faults = new InjectedFaults(entries);
  const returns = new Map(
    entries.flatMap((entry) => (entry.kind === 'return' ? [[entry.id, entry.at]] : [])),
  );
  return operations.flatMap((operation) => {
    if (operation.error !== 'CLOSED' || operation.input['lease'] === undefined) return [];
    const lease = textOf(operation.input, 'lease');
    const close = closes.get(lease);
    const returnedAt = returns.get(operation.id) ?? Infinity;
    if (!close || returnedAt >= close.certainUntil) return [];
    const sessionKey = `/session/${lease.padStart(16, '0')}`;
    // The client may not have noticed a revocation yet.
    const wasRevoked =
      faults.mayHaveRevoked({ from: operation.invokedAt, to: returnedAt }, operation.client) &&
      changes.some(({ type, key, at }) => type === 'delete' && key.endsWith(sessionKey) && at <= returnedAt);
    return wasRevoked ? [] : [{ ...operation, lease, closedAt: close.at }];
  });
}

/** Checks that a party that got `ClosedError` was not counted, and broke no round that was complete. */
function* disagreementsAtClose(
  calls: readonly ClosedCall[],
  store: RoundsInStore,
  size: number,
): Generator<string> {
  for (const { call, client, id, input, lease, closedAt } of calls) {
    const reported = `${client} (${id}) rejected with CLOSED`;
    const isOwn = (party?: { readonly ticket: string }): boolean => leaseOf(party?.ticket ?? '') === lease;
    if (call === 'enter') {
      for (const [round, { parties }] of store.outcomes)
        if (parties.some(isOwn)) yield `${reported}, and round ${round} tripped with it`;
      continue;
    }
    const round = numberOf(input, 'generation');
    if (store.leaves.get(round)?.kind === 'tripped') yield `${reported}, and the others left round ${round}`;
    const changes = store.departures.get(round) ?? [];
    const [last, next] = changes.slice(size - 1);
    const haveAllLeft = last && changes.slice(0, size).every(({ type }) => type === 'put');
    if (haveAllLeft && (isOwn(last) || last.at <= closedAt) && isOwn(next))
      yield `${reported}, and all parties had left round ${round}`;
  }
}

function leaseOf(ticket: string): string {
  return ticket.slice(0, ticket.lastIndexOf('-'));
}

/**
 * Checks, using the clients' own records, that no party passes before all parties of its round have entered.
 */
function earlyPasses(operations: readonly Operation[], store: RoundsInStore, size: number): Violation[] {
  const enters = grouped(
    operations.filter(({ call }) => call === 'enter'),
    ({ client }) => client,
  );
  return [...store.outcomes].flatMap(([round, { kind, parties }]) => {
    if (kind !== 'tripped') return [];
    const calls = parties.flatMap(({ ticket, holder }, index): Operation[] => {
      const at = store.arrivals.get(ticket)?.at ?? -Infinity;
      const own = enters.get(holder) ?? [];
      const passed = own.find(({ output }) => output['generation'] === round && output['index'] === index);
      // If no call passed, the client that created the ticket never got the result, or gave up before it
      // arrived.
      const entered = passed ?? own.find(({ invokedAt }) => invokedAt <= at);
      if (!entered) return [];
      return [{ ...entered, id: ticket, ...(!passed && { outcome: 'unknown', returnedAt: Infinity }) }];
    });
    return checkLinearizable(barrierModel(size), barrierCalls(calls));
  });
}

/** Checks that no party finishes leaving before all parties of its round have started to leave. */
function* earlyLeaves(
  operations: readonly Operation[],
  store: RoundsInStore,
  closes: ReadonlyMap<string, Close>,
): Generator<string> {
  const leaves = operations.filter(({ call }) => call === 'leave');
  for (const { client, input, outcome, returnedAt } of leaves) {
    if (outcome !== 'ok') continue;
    const round = numberOf(input, 'generation');
    for (const { holder, ticket } of store.outcomes.get(round)?.parties ?? []) {
      // `close` leaves on behalf of a party that is inside.
      if ((closes.get(leaseOf(ticket))?.at ?? Infinity) <= returnedAt) continue;
      const isOwn = (each: Operation): boolean =>
        each.client === holder && numberOf(each.input, 'generation') === round;
      if (!leaves.some((each) => isOwn(each) && each.invokedAt <= returnedAt))
        yield `${client} left ${round} at ${returnedAt}, before ${holder} started to leave`;
    }
  }
}

function read({ value, at, revision }: Change): Outcome {
  const { kind, parties = [], by } = JSON.parse(value) as Partial<Outcome>;
  return { kind: kind === 'tripped' ? kind : 'broken', parties, by, at, revision };
}

/** Returns the changes under a prefix, grouped by revision. */
function transactions(
  changes: readonly Change[],
  start: string,
): readonly (Change & { readonly path: readonly string[] })[][] {
  const own = changes
    .filter(({ key }) => key.startsWith(start))
    .map((change) => ({ ...change, path: change.key.slice(start.length).split('/') }));
  return [...grouped(own, ({ revision }) => revision).values()];
}
