import { describeOwner, reservationOf } from '../../../core/wait-queue/ticket-value.js';
import type { KeyValue } from '../../../store/model/results.js';
import { holderOf } from '../resources/tickets.js';
import type { ProcessId, ResourceId } from '../views.js';

/** Matches search text against names as the tables print them, so that anything copied from a table is found. */
export class ListSearch {
  readonly isEmpty: boolean;
  readonly #text: string;
  /** The parts around the ellipsis of a truncated name, with code points such as `U+202E` as characters. */
  readonly #parts: readonly string[];

  constructor(search: string) {
    this.#text = search.trim().toLowerCase();
    this.isEmpty = this.#text === '';
    this.#parts = this.#text
      .replace(/u\+([0-9a-f]{4})/g, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)))
      .split('…');
  }

  matches(name: string | undefined): boolean {
    if (name === undefined) return false;
    const text = name.toLowerCase();
    return text.includes(this.#text) || this.#parts.every((part) => text.includes(part));
  }

  /** A namespace matches only with its colon, as in `shop:export`. Otherwise, all its resources would match. */
  matchesResource({ namespace, name }: ResourceId): boolean {
    return this.matches(name) || (this.#text.includes(':') && this.matches(`${namespace}:${name}`));
  }

  matchesProcess(process: ProcessId | undefined): boolean {
    return process !== undefined && this.matches(`${process.name} ${process.host}:${process.pid}`);
  }

  /** Matches the process or the reservation that owns a ticket. */
  matchesOwner(ticket: KeyValue): boolean {
    const holder = holderOf(ticket);
    if (holder) return this.matchesProcess(holder);
    const owner = reservationOf(ticket)?.owner;
    return this.matches(owner === undefined ? describeOwner(owner) : `the reservation of ${owner}`);
  }
}
