import { numberOf, parseFacts, textOf } from './facts.js';
import { type Lifetime, lifetimesDirectlyUnder } from './lifetimes.js';
import type { LockKind } from './lock-kinds.js';
import type { Operation } from './record.js';
import type { RevisionEvidence } from './witness.js';

/** The input of the checkers for one lock or election. */
export interface WaitQueueEvidence extends RevisionEvidence {
  readonly kind: LockKind;
  /** The prefix of the tickets, such as `conclave/lock/<name>/` or `conclave/semaphore/<name>/t/`. */
  readonly ticketPrefix: string;
  /** The operations on this lock only. */
  readonly operations: readonly Operation[];
  /** The lifetimes of all keys, not only this lock's. */
  readonly lifetimes: readonly Lifetime[];
}

/** A successful `acquire` or `campaign`. */
export interface Grant {
  readonly client: string;
  readonly key: string;
  readonly token: number;
  readonly invokedAt: number;
  readonly returnedAt: number;
}

/** Returns the grants in the order in which they were requested. */
export function grantsOf(operations: readonly Operation[]): Grant[] {
  return operations.flatMap(({ call, outcome, client, output, invokedAt, returnedAt }) => {
    if (outcome !== 'ok' || (call !== 'acquire' && call !== 'campaign')) return [];
    return [{ client, key: textOf(output, 'key'), token: numberOf(output, 'token'), invokedAt, returnedAt }];
  });
}

export function describeGrant({ client, key, token }: Grant): string {
  return `${client} (${key}, token ${token})`;
}

export function ticketsOf({
  lifetimes,
  ticketPrefix,
}: Pick<WaitQueueEvidence, 'lifetimes' | 'ticketPrefix'>): Lifetime[] {
  return lifetimesDirectlyUnder(lifetimes, ticketPrefix);
}

/** Returns the tickets, indexed by key. */
export function ticketsByKey(
  evidence: Pick<WaitQueueEvidence, 'lifetimes' | 'ticketPrefix'>,
): Map<string, Lifetime> {
  return new Map(ticketsOf(evidence).map((ticket) => [ticket.key, ticket]));
}

export function weightIn(kind: LockKind, value: string): number {
  return kind.weightOf(parseFacts(value));
}

/**
 * Returns the revision at which the rule admitted each ticket: the first revision at which its weight plus
 * the weights of all older tickets, waiting or holding, was within the capacity. A ticket stays admitted as
 * long as it exists. Tickets that were never admitted are omitted.
 */
export function admissions(kind: LockKind, tickets: readonly Lifetime[]): Map<Lifetime, number> {
  const events: { readonly revision: number; readonly ticket: Lifetime; readonly weight: number }[] = [];
  for (const ticket of tickets) {
    for (const { from, value } of ticket.versions)
      events.push({ revision: from, ticket, weight: weightIn(kind, value) });
    if (ticket.deleteRevision < Infinity) events.push({ revision: ticket.deleteRevision, ticket, weight: 0 });
  }
  events.sort((a, b) => a.revision - b.revision);
  /** The weights of the current tickets in creation order, which a Map preserves. */
  const weights = new Map<Lifetime, number>();
  const admitted = new Map<Lifetime, number>();
  events.forEach(({ revision, ticket, weight }, i) => {
    if (weight === 0) weights.delete(ticket);
    else weights.set(ticket, weight);
    if (events[i + 1]?.revision === revision) return;
    let total = 0;
    for (const [each, ticketWeight] of weights) {
      if ((total += ticketWeight) > kind.capacity) break;
      if (!admitted.has(each)) admitted.set(each, revision);
    }
  });
  return admitted;
}
