import { it } from 'vitest';
import type { Conclave } from '../../src/client/conclave.js';
import type { Hold } from '../../src/core/hold/hold.js';
import { forQueueFormat } from './queue-formats.js';

/** What the contract passes to one participant. */
export interface Turn {
  /** The participant's number, counted from 0. */
  readonly id: number;
  readonly signal: AbortSignal;
  /** Simulates the application's work. Resolves when the contract finishes it, or when the hold is lost. */
  readonly work: (hold?: Hold) => Promise<void>;
}

/** State that callers overwrite. The contract writes only 1 and 2, so that a switch can take part. */
export interface Register {
  readonly write: (value: number) => Promise<unknown>;
  readonly stored: () => Promise<unknown>;
  /** The value that the object reports without a request, if it has one. */
  readonly local?: () => unknown;
  readonly endsWithSession?: true;
}

/** The reason why a part of the contract does not apply to a primitive. */
export interface NotApplicable {
  readonly notApplicable: string;
}

export interface Row<Primitive = unknown> {
  readonly name: string;
  /** Calls the factory. `parties` is the number of participants that will call `use` concurrently. */
  create(client: Conclave, parties: number): Primitive;
  /** One participant's typical use, from start to finish. */
  use(primitive: Primitive, turn: Turn): Promise<unknown>;
  /** The operation whose cost is counted. @default `use` */
  call?(primitive: Primitive, turn: Turn): Promise<unknown>;
  readonly register: ((client: Conclave) => Register | Promise<Register>) | NotApplicable;
  readonly abort?: NotApplicable;
  readonly batching?: NotApplicable;
  /** Whether either all parties start their work or none does. */
  readonly isAllOrNone?: true;
  /** The keys that are meant to outlive all participants. @default none */
  readonly persistentKeys?: RegExp;
  /** The keys that hold a participant's input, which only another participant can replace. @default none */
  readonly input?: RegExp;
}

/** Infers the type of a row's primitive. */
export function row<Primitive>(definition: Row<Primitive>): Row {
  return definition;
}

export type RegisterRow = Row & { readonly register: Exclude<Row['register'], NotApplicable> };

export function hasRegister(each: Row): each is RegisterRow {
  return typeof each.register === 'function';
}

/** Declares one test per row. They run concurrently, because on etcd they mostly wait. */
export function itEach<R extends Row>(rows: readonly R[], test: (row: R) => Promise<void>): void {
  for (const each of forQueueFormat(rows)) it.concurrent(each.name, () => test(each));
}
