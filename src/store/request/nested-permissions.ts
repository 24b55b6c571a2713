import { Cancellation } from '../../base/cancellation.js';
import { fixedIn, isAtLeast } from '../../base/etcd-versions.js';
import { fromKey, get, txn } from '../model/operations.js';
import type { Transport, UnaryOptions } from '../transport.js';
import { isDenied } from './rejections.js';

/**
 * Finds out whether each endpoint checks the user's permissions inside a nested transaction, as it does for a
 * single transaction.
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
    if (areChecked === undefined) this.#findOut(endpoint);
    return areChecked ?? false;
  }

  /** Like `areChecked`, but waits until it is known. */
  async check(endpoint: string, options: UnaryOptions): Promise<boolean> {
    if (this.#areChecked.get(endpoint)) return true;
    const areChecked = await this.#query(endpoint, options);
    this.#areChecked.set(endpoint, areChecked);
    return areChecked;
  }

  #findOut(endpoint: string): void {
    this.#areChecked.set(endpoint, false);
    this.check(endpoint, { signal: new Cancellation(), requireLeader: false }).catch(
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
