// Leader election: only the leader writes a subtotal of the ledger, after every tenth payment.
import { prefix, put, toText } from 'conclave';
import { ledgerKey } from './ledger.js';

export const electionName = 'subtotals';
export const paymentsPerSubtotal = 10;
const subtotalPrefix = 'demo/subtotals/';

/** Returns the subtotals, oldest first. Each has the number of payments, their sum, and the leader's name and token. */
export async function readSubtotals(store) {
  const { kvs } = await store.get(prefix(subtotalPrefix));
  return kvs.map(({ value }) => JSON.parse(toText(value))).sort((a, b) => a.count - b.count);
}

/** Campaigns for leadership, and writes subtotals while it is the leader. An instance can run only once. */
export class Candidate {
  #conclave;
  #name;
  #emit;
  #stop = new AbortController();

  constructor(conclave, { name, emit }) {
    this.#conclave = conclave;
    this.#name = name;
    this.#emit = emit;
  }

  /** Campaigns immediately if `isFirst`, and otherwise once the first leader is gone. Resolves after `stop()`. */
  async run({ isFirst }) {
    const election = this.#conclave.election(electionName);
    const { signal } = this.#stop;
    try {
      if (!isFirst) await this.#untilLeaderIsGone(election, signal);
      await election.lead((leadership) => this.#lead(leadership), {
        value: this.#name,
        signal,
        onError: (error) => this.#emit({ type: 'error', message: String(error) }),
      });
    } catch (error) {
      if (!signal.aborted) throw error;
    }
  }

  /** Stops campaigning, and resigns if this candidate is the leader. */
  stop() {
    this.#stop.abort();
  }

  async #untilLeaderIsGone(election, signal) {
    let hasSeenLeader = false;
    for await (const { leader } of election.observe({ signal })) {
      if (leader && !hasSeenLeader) this.#emit({ type: 'ready' });
      if (!leader && hasSeenLeader) break;
      hasSeenLeader ||= leader !== undefined;
    }
    this.#emit({ type: 'campaigning' });
  }

  /** Watches the ledger from the revision of the last subtotal, so that a failover neither skips nor repeats one. */
  async #lead(leadership) {
    const { store } = this.#conclave;
    const last = (await readSubtotals(store)).at(-1) ?? { count: 0, revision: '0' };
    this.#emit({ type: 'ready', subtotalCount: last.count });
    const { signal } = leadership;
    const startRevision = BigInt(last.revision) + 1n;
    for await (const notice of store.watch(ledgerKey, { startRevision, signal })) {
      if (notice.kind !== 'events') continue;
      for (const { kv } of notice.events) await this.#writeSubtotal(leadership, kv);
    }
  }

  async #writeSubtotal(leadership, { value, modRevision }) {
    const { count, cents } = JSON.parse(toText(value));
    if (count % paymentsPerSubtotal !== 0) return;
    const token = String(leadership.fencingToken);
    const subtotal = { count, cents, by: this.#name, token, revision: String(modRevision) };
    await leadership.commit([put(subtotalPrefix + count, JSON.stringify(subtotal))]);
    this.#emit({ type: 'subtotal', subtotalCount: count, cents, token });
  }
}
