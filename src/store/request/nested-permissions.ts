import { Cancellation } from '../../base/cancellation.js';
import { chunks } from '../../base/collections.js';
import { fixedIn, isAtLeast } from '../../base/etcd-versions.js';
import { fromKey, get, type Op, txn, type TxnOp } from '../model/operations.js';
import { type Transport, TransportError, type UnaryOptions } from '../transport.js';
import { isDenied } from './rejections.js';

/** Below every supported `--max-txn-ops`. */
const opsPerProbe = 16;

/**
 * Keeps the client's own nesting from bypassing the user's role. Old etcd releases check permissions only at
 * the top level of a transaction, so this finds out for each endpoint whether it checks the other levels.
 */
export class NestedPermissions {
  readonly #transport: Transport;
  readonly #areChecked = new Map<string, boolean>();

  constructor(transport: Transport) {
    this.#transport = transport;
  }

  /** Returns false until the endpoint has shown that it checks them. The first call starts to find out. */
  areChecked(endpoint: string): boolean {
    const areChecked = this.#areChecked.get(endpoint);
    if (areChecked === undefined) this.#startQuery(endpoint);
    return areChecked ?? false;
  }

  /**
   * Has etcd check the permissions for a transaction that is about to be nested, without running it.
   *
   * @throws TransportError with `neverSent`, because the transaction itself has not been sent
   */
  async authorize(endpoint: string, op: TxnOp, options: UnaryOptions): Promise<void> {
    const probes = permissionProbes(op);
    try {
      await Promise.all(probes.map((probe) => this.#transport.unary(endpoint, 'txn', probe, options)));
    } catch (error) {
      if (!(error instanceof TransportError)) throw error;
      throw new TransportError(error.status, error.detail, { neverSent: true, cause: error });
    }
  }

  #startQuery(endpoint: string): void {
    this.#areChecked.set(endpoint, false);
    this.#query(endpoint, { signal: new Cancellation(), requireLeader: false }).then(
      (areChecked) => this.#areChecked.set(endpoint, areChecked),
      () => this.#areChecked.delete(endpoint), // query again next time
    );
  }

  async #query(endpoint: string, options: UnaryOptions): Promise<boolean> {
    try {
      const { version } = await this.#transport.unary(endpoint, 'status', {}, options);
      return isAtLeast(version, fixedIn.uncheckedNestedTxns);
    } catch (error) {
      if (!isDenied(error)) throw error;
      return this.#deniesNestedRead(endpoint, options);
    }
  }

  /**
   * Tests a release that reports its version only to root. etcd checks the permissions of both branches, so
   * the read is in a branch that never runs. The test is inconclusive for a user who may read every key.
   */
  async #deniesNestedRead(endpoint: string, options: UnaryOptions): Promise<boolean> {
    const neverRuns = txn({ else: [get(fromKey('\0'), { countOnly: true })] });
    try {
      await this.#transport.unary(endpoint, 'txn', txn({ then: [neverRuns] }), options);
      return false;
    } catch (error) {
      if (!isDenied(error)) throw error;
      return true;
    }
  }
}

/** Returns short, flat transactions that need the permissions of `op`, for a branch that never runs. */
export function permissionProbes(op: TxnOp): readonly TxnOp[] {
  // A read beside a write would have to be nested (see `nestReads`).
  const reads = [...op.then, ...op.else].filter(({ kind }) => kind === 'get');
  const lists = [reads, op.then.flatMap(toWriteProbe), op.else.flatMap(toWriteProbe)];
  return [
    ...chunks(op.if, opsPerProbe).map((compares) => txn({ if: compares })),
    ...lists.flatMap((list) => chunks(list, opsPerProbe).map((ops) => txn({ else: ops }))),
  ];
}

/**
 * Values do not affect permissions. Neither does a transaction that was nested from the start, because the
 * servers that need a probe do not check it in the original either.
 */
function toWriteProbe(op: Op): readonly Op[] {
  if (op.kind === 'txn' || op.kind === 'get') return [];
  return [op.kind === 'put' ? { ...op, value: new Uint8Array() } : op];
}
