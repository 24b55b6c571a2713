import { type Conclave, type Election, type KeyValue, type Observation, prefix } from '../../src/index.js';
import type { RequestTo, World } from '../../src/testing/index.js';

/**
 * Resolves to the promise's value or rejection reason. The handler is attached immediately, so no rejection
 * is unhandled.
 */
export function outcome(promise: Promise<unknown>): Promise<unknown> {
  return promise.catch((error: unknown) => error);
}

/** Returns the candidates' stored tickets, oldest first. */
export async function ticketsOf(world: World, name: string): Promise<readonly KeyValue[]> {
  const { kvs } = await world.store.get(prefix(`conclave/election/${name}/`), { sort: ['create', 'ascend'] });
  return kvs;
}

/** Returns the parsed value of the leader's ticket. */
export async function metadataOf(
  world: World,
  name: string,
): Promise<{ value?: string; transferTo?: string }> {
  const [leader] = await ticketsOf(world, name);
  return JSON.parse(Buffer.from(leader?.value ?? []).toString() || '{}') as object;
}

/** Returns the candidates' values, starting with the leader's. */
export async function candidateValues(election: Election): Promise<readonly string[]> {
  return (await election.candidates()).map(({ value }) => value);
}

/** Returns a Conclave whose session is already open, so that its next request is the one under test. */
export async function warm(world: World, options: Parameters<World['client']>[0] = {}): Promise<Conclave> {
  const client = await world.client(options);
  await (await client.mutex('warm-up').acquire()).release();
  return client;
}

/** Matches a transaction that creates the ticket of a mutex or a candidate. */
export function isTicketCreation({ then }: RequestTo<'txn'>): boolean {
  return then.some((op) => op.kind === 'put' && op.lease !== 0n && !op.ignoreValue) && then.length > 1;
}

/** Matches a transaction that rewrites an existing ticket. */
export function isRewrite({ then, else: otherwise }: RequestTo<'txn'>): boolean {
  return then.length === 1 && then[0]?.kind === 'put' && otherwise.length === 1;
}

/** Records everything that an election's `observe()` yields. */
export class Observer {
  readonly seen: Observation[] = [];
  readonly #stop = new AbortController();
  /** Resolves to the error that ended the observation. */
  readonly ended: Promise<unknown>;

  constructor(election: Election) {
    this.ended = outcome(this.#read(election));
  }

  /** The leaders' values in the order observed. */
  get values(): readonly (string | undefined)[] {
    return this.seen.map(({ leader }) => leader?.value);
  }

  async stop(): Promise<unknown> {
    this.#stop.abort('enough');
    return this.ended;
  }

  async #read(election: Election): Promise<void> {
    for await (const observation of election.observe({ signal: this.#stop.signal }))
      this.seen.push(observation);
  }
}
