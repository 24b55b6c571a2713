// How messages name the parties of a barrier or a latch.
import { toText } from '../base/bytes.js';
import { numberText } from '../base/format.js';
import { decodeName, ticketNameIn } from '../base/keys.js';
import { contentOf } from '../core/wait-queue/ticket-value.js';
import type { KeyValue } from '../store/model/results.js';

/** The number of parties that one message names. A round can have 1,000. */
export const maxNamedParties = 10;

/** The key of a party or of an arrival at a latch, and the `id` that its caller passed. */
export interface IdentifiedParty {
  readonly kv: KeyValue;
  readonly id: string | undefined;
}

/** Returns the id of an arrival at a latch. An arrival without an id gets a random hexadecimal number. */
export function arrivalId({ key }: KeyValue): string {
  return decodeName(ticketNameIn(toText(key)));
}

/** Like `arrivalId`, but returns undefined if the id looks random, because it means nothing to a reader. */
export function readableArrivalId(kv: KeyValue): string | undefined {
  const id = arrivalId(kv);
  return /^[0-9a-f]{13,16}$/.test(id) ? undefined : id;
}

/** Names a party that has arrived, so that a reader can conclude which parties have not. */
export function partyName({ kv, id }: IdentifiedParty): string {
  return id ?? contentOf(kv)?.holder?.name ?? 'another program';
}

/** Describes a party that others wait for, so that a reader can find it: `export (id eu, node-3:4711)`. */
export function describeParty({ kv, id }: IdentifiedParty): string {
  const holder = contentOf(kv)?.holder;
  const name = holder?.name ?? 'another program';
  const address = holder ? `${holder.host}:${holder.pid}` : name;
  const details = [...(id === undefined ? [] : [`id ${id}`]), ...(address === name ? [] : [address])];
  return details.length === 0 ? name : `${name} (${details.join(', ')})`;
}

/** Lists the first of `count` parties, such as `a, b and 3 more`. It reads no more names than it lists. */
export function listParties(names: Iterable<string>, count: number): string {
  const shown = Iterator.from(names).take(maxNamedParties).toArray();
  if (shown.length < count) shown.push(`${numberText(count - shown.length)} more`);
  return shown.length < 2 ? shown.join('') : `${shown.slice(0, -1).join(', ')} and ${shown.at(-1) ?? ''}`;
}
