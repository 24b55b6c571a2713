import { compare, get, type Hold, type KeyValue, put, txn, WaitTimeoutError } from '../../../src/index.js';
import { numberOf, parseFacts } from '../history/facts.js';
import type { Facts } from '../history/record.js';
import type { WorkloadContext } from './workload.js';

/** The events that every lock workload must reach at some point. See `Workload.sometimes`. */
export const expectedLockEvents: readonly string[] = [
  'lost',
  'session.recovered',
  'ticket.waiting',
  'line.filled',
  'line.compacted',
  'take.found',
  'take.dead',
  'acquire: WAIT_TIMEOUT',
  'acquire: SESSION_LOST',
  'acquire: RESOURCE_EXHAUSTED',
  'write: OUTCOME_UNKNOWN',
  'write: HOLD_LOST',
  'release: HOLD_LOST',
];

export interface Wait {
  readonly signal: AbortSignal;
  readonly timeoutMs?: number;
}

/** Returns the fields that identify a hold in a history. */
export function holdFacts({ key, fencingToken }: Hold): { readonly key: string; readonly token: number } {
  return { key, token: Number(fencingToken) };
}

/** Returns a random integer from `low` to `high`, inclusive. */
export function randomInt({ random }: WorkloadContext, low: number, high: number): number {
  return Math.floor(random.between(low, high + 1));
}

/** Chooses randomly whether to wait forever, not at all, or for a limited time. */
export function randomWait({ random, signal }: WorkloadContext): Wait {
  const roll = random.next();
  if (roll < 0.7) return { signal };
  return { signal, timeoutMs: roll < 0.8 ? 0 : Math.floor(random.between(0, 500)) };
}

/** Acquires a hold, and records the call as `acquire`. */
export async function acquire<H extends Hold>(
  context: WorkloadContext,
  on: string,
  input: Facts,
  request: () => Promise<H | undefined>,
): Promise<H> {
  const hold = await context.call(
    'acquire',
    on,
    input,
    async () => (await request()) ?? throwNotFree(),
    holdFacts,
  );
  return context.claim(on, hold);
}

/** Turns an unsuccessful try into an error that is recorded as having no effect. */
function throwNotFree(): never {
  throw new WaitTimeoutError('it is not free', 0);
}

/** Releases a hold, and records the outcome. Never rejects. */
export async function release(
  context: WorkloadContext,
  on: string,
  hold: Hold,
  call: 'release' | 'resign' = 'release',
): Promise<void> {
  await context.call(call, on, holdFacts(hold), () => hold.release()).catch(() => {});
}

/**
 * A counter outside the namespace, guarded by a hold. No other client may write it while the hold is valid. A
 * client that detects such a write records `interference`, which means that its exclusive lock was shared.
 */
export class Register {
  readonly #context: WorkloadContext;
  readonly #on: string;
  readonly #hold: Hold;
  readonly #key: string;
  #n: number;
  /** The revision of the last write. */
  #revision: bigint;

  private constructor(
    context: WorkloadContext,
    on: string,
    hold: Hold,
    key: string,
    n: number,
    revision: bigint,
  ) {
    this.#context = context;
    this.#on = on;
    this.#hold = hold;
    this.#key = key;
    this.#n = n;
    this.#revision = revision;
  }

  /**
   * Reads the counter.
   *
   * @throws the same errors as `Hold.commit`
   */
  static async open(context: WorkloadContext, on: string, hold: Hold, register: string): Promise<Register> {
    const pair = await read(context, on, hold, register);
    const n = pair ? numberOf(parseFacts(new TextDecoder().decode(pair.value)), 'n') : 0;
    return new Register(context, on, hold, register, n, pair?.modRevision ?? 0n);
  }

  /**
   * Increments the counter. A duplicate request has no effect, because the mod revision has changed by then.
   *
   * @throws the same errors as `Hold.commit`
   */
  async write(): Promise<void> {
    const held = holdFacts(this.#hold);
    const value = JSON.stringify({ token: held.token, client: this.#context.name, n: this.#n + 1 });
    const isAsRead = compare.modRevision(this.#key, '=', this.#revision);
    const once = txn({ if: [isAsRead], then: [put(this.#key, value)] });
    const input = { ...held, register: this.#key };
    const commit = async (): Promise<{ isDone: boolean; revision: bigint }> => {
      const { header, responses } = await this.#hold.commit([once]);
      return { isDone: responses[0]?.succeeded ?? false, revision: header.revision };
    };
    const { isDone, revision } = await this.#context.call('write', this.#on, input, commit, (done) => {
      return { revision: Number(done.revision) };
    });
    if (!isDone) this.#interfered();
    this.#n++;
    this.#revision = revision;
  }

  /**
   * Checks that the counter is unchanged.
   *
   * @throws the same errors as `Hold.commit`
   */
  async verify(): Promise<void> {
    const pair = await read(this.#context, this.#on, this.#hold, this.#key);
    if ((pair?.modRevision ?? 0n) !== this.#revision) this.#interfered();
  }

  #interfered(): void {
    this.#context.note('interference', this.#on, { ...holdFacts(this.#hold), register: this.#key });
  }
}

function read(
  context: WorkloadContext,
  on: string,
  hold: Hold,
  register: string,
): Promise<KeyValue | undefined> {
  return context.call('read', on, { ...holdFacts(hold), register }, async () => {
    const { responses } = await hold.commit([get(register)]);
    return responses[0]?.kvs[0];
  });
}

/**
 * Increments a counter up to twice, with pauses.
 *
 * @throws the same errors as `Hold.commit`
 */
export async function count(
  context: WorkloadContext,
  on: string,
  hold: Hold,
  register: string,
): Promise<void> {
  let writes = randomInt(context, 0, 2);
  if (writes === 0) return context.pause(context.random.between(0, 200));
  const counter = await Register.open(context, on, hold, register);
  for (; writes > 0 && !context.signal.aborted; writes--) {
    await context.pause(context.random.between(0, 400));
    await counter.write();
  }
}

/**
 * Reads a counter twice with a pause in between, and checks that it is unchanged.
 *
 * @throws the same errors as `Hold.commit`
 */
export async function verifyUnchanged(
  context: WorkloadContext,
  on: string,
  hold: Hold,
  register: string,
): Promise<void> {
  const counter = await Register.open(context, on, hold, register);
  await context.pause(context.random.between(0, 500));
  await counter.verify();
}
