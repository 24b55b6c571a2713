import { type Conclave, type KeyValue, type Op, prefix } from '../../src/index.js';
import { TransportError } from '../../src/store/transport.js';
import type { Peer, RequestTo, World } from '../../src/testing/index.js';

/** A ticket as stored in etcd. */
export interface StoredTicket {
  readonly key: string;
  readonly mode?: string;
  readonly weight?: number;
  readonly createRevision: bigint;
}

/** Returns the tickets under a key prefix, oldest first. */
export async function storedTickets(world: World, start: string): Promise<StoredTicket[]> {
  const { kvs } = await world.store.get(prefix(start), { sort: ['create', 'ascend'] });
  return kvs.map((kv) => ({ ...demandOf(kv), key: textOf(kv.key), createRevision: kv.createRevision }));
}

export const rwLockPrefix = (name: string): string => `conclave/rw/${name}/`;
export const permitPrefix = (name: string): string => `conclave/semaphore/${name}/t/`;
export const mutexPrefix = (name: string): string => `conclave/lock/${name}/`;
export const delayOf = (name: string): string => `conclave/delay/conclave%2Flock%2F${name}%2F`;

function demandOf({ value }: KeyValue): { mode?: string; weight?: number } {
  const { mode, weight } = JSON.parse(textOf(value)) as { mode?: string; weight?: number };
  return { ...(mode !== undefined && { mode }), ...(weight !== undefined && { weight }) };
}

function textOf(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString();
}

type Txn = RequestTo<'txn'>;

const puts = (ops: readonly Op[]): boolean => ops.some((op) => op.kind === 'put' && !op.ignoreValue);
const removes = (ops: readonly Op[]): boolean => ops.some(({ kind }) => kind === 'remove');

/** Matches a transaction that replaces one ticket with another. */
export const isExchange = ({ then }: Txn): boolean => puts(then) && removes(then);
/** Matches a transaction that creates a ticket at the back of the wait queue. */
export const isTicketCreation = ({ then }: Txn): boolean =>
  then.length > 1 && !removes(then) && !isBump({ then });
/** Matches a transaction that rewrites an existing ticket. */
export const isRewrite = ({ then }: Txn): boolean => then.length === 1 && puts(then);
/** Matches a transaction that advances the epoch. */
export const isBump = ({ then: [first] }: Pick<Txn, 'then'>): boolean =>
  first?.kind === 'put' && first.ignoreValue;
/** Matches a transaction that releases a ticket and writes nothing. */
export const isRemoval = ({ then }: Txn): boolean => removes(then) && !puts(then);
/** Matches a transaction that changes the limit of a semaphore. */
export const isResize = ({ then }: Txn): boolean =>
  then.some((op) => op.kind === 'put' && textOf(op.key).endsWith('/limit'));

/** Returns a matcher for transactions that write this key. */
export const isWriteTo =
  (key: string) =>
  ({ then }: Txn): boolean =>
    then.some((op) => op.kind === 'put' && textOf(op.key) === key);

/**
 * Matches a transaction that writes the lock delay marker, which names the holder that a successor must wait
 * for.
 */
export const isMark = ({ then: [first] }: Pick<Txn, 'then'>): boolean =>
  first?.kind === 'put' && textOf(first.key).includes('/delay/');

/**
 * Applies the next matching request and then responds with `NOSPACE`, as etcd does when it raises the alarm.
 */
export function fullAfter(world: World, where: (request: Txn) => boolean): void {
  const { engine } = world;
  const execute = engine.execute.bind(engine);
  const once = ((method, request) => {
    const response = execute(method, request);
    if (method !== 'txn' || !where(request as Txn)) return response;
    engine.execute = execute;
    throw new TransportError('resource-exhausted', 'etcdserver: mvcc: database space exceeded');
  }) satisfies typeof engine.execute;
  engine.execute = once;
}

/** The faults that can affect one request or its response. */
export const networkFaults: readonly (readonly [string, InjectFault])[] = [
  ['that is lost in transit', (world, client, filter) => world.dropRequest(client, filter)],
  ['whose response is lost', (world, client, filter) => world.dropReply(client, filter)],
  [
    'that is duplicated much later',
    (world, client, filter) => world.repeatRequest(client, { ...filter, ms: 20_000 }),
  ],
  [
    'that arrives much later',
    (world, client, filter) => world.delayRequest(client, { ...filter, ms: 20_000 }),
  ],
  [
    'that hangs for a long time',
    (world, client, filter) => world.delayRequest(client, { ...filter, ms: 7_000, isSilent: true }),
  ],
];

type InjectFault = (
  world: World,
  client: Conclave | Peer,
  filter: { method: 'txn'; where: (request: Txn) => boolean },
) => { readonly hasFired: boolean };

/** Returns a client whose session is already open. */
export async function opened(world: World, sessionTtlMs = 15_000): Promise<Conclave> {
  const client = await world.client({ sessionTtlMs });
  await (await client.mutex('warm-up').acquire()).release();
  return client;
}

/** Tracks whether and when a promise resolved. */
export interface Watched<T> {
  readonly promise: Promise<T>;
  isResolved: boolean;
  at: number;
}

export function watched<T>(world: World, promise: Promise<T>): Watched<T> {
  const state: Watched<T> = { isResolved: false, at: NaN, promise };
  promise.then(
    () => {
      state.isResolved = true;
      state.at = world.now();
    },
    () => {},
  );
  return state;
}
