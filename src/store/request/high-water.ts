import { report } from '../../base/diagnostics.js';
import type { Proof } from './proof.js';
import type { Header } from '../model/results.js';

/** How far a store had come when it answered. */
export type Mark = Pick<Header, 'revision' | 'raftTerm'>;

/**
 * The highest revision and raft term that a store has shown: an answer from below them is out of date.
 *
 * In one store both only grow. So if what has gone through its log is answered from below what was known before it was sent, the
 * store is another one: etcd was made anew, or restored from a snapshot.
 */
export class HighWater {
  // Fields, not accessors: each step of each call asks for them.
  latest: Mark = { revision: 0n, raftTerm: 0n };
  /** How often the store has become another one. */
  generation = 0;
  /** Called when the store has answered in another raft term than before: there is a new leader. */
  onNewTerm: () => void = () => {};
  /** Called when the store is another one, which stands at `revision`. */
  onOtherStore: (revision: bigint) => void = () => {};
  /** Called when something came from below: it is out of date, or the store is another one. */
  onDoubt: () => void = () => {};

  /**
   * @returns false if a higher raft term has been seen: the member that answered is cut off from the others, and does not know the
   * present state. Seen on etcd 3.4.23: a stalled former leader "renewed" leases that the new one let expire.
   */
  sees({ revision, raftTerm }: Mark): boolean {
    const before = this.latest;
    if (revision > before.revision || raftTerm > before.raftTerm) {
      this.latest = {
        revision: revision > before.revision ? revision : before.revision,
        raftTerm: raftTerm > before.raftTerm ? raftTerm : before.raftTerm,
      };
      if (raftTerm > before.raftTerm && before.raftTerm !== 0n) this.onNewTerm();
    }
    if (raftTerm >= before.raftTerm) return true;
    this.onDoubt();
    return false;
  }

  /** Takes note of what another thread has seen. That it has seen less says nothing about the store. */
  learns({ revision, raftTerm }: Mark): void {
    this.sees({ revision, raftTerm: raftTerm > this.latest.raftTerm ? raftTerm : this.latest.raftTerm });
  }

  /**
   * Takes note of the answer to a request.
   *
   * @param known `latest` when it was sent
   * @returns false if it is out of date
   */
  accepts(header: Mark, known: Mark, proof: Proof): boolean {
    const isAhead = header.revision >= known.revision && header.raftTerm >= known.raftTerm;
    // Of several that were under way when the store became another one, the first has told it.
    const isTold = this.latest.revision < known.revision || this.latest.raftTerm < known.raftTerm;
    if (proof === 'logged' && !isAhead && !isTold) this.#isAnother(header, known);
    else this.sees(header);
    if (proof !== 'present' || header.revision >= known.revision) return true;
    this.onDoubt();
    return false;
  }

  #isAnother(header: Mark, known: Mark): void {
    this.latest = { revision: header.revision, raftTerm: header.raftTerm };
    this.generation++;
    report('conclave:other-store', () => ({ revision: header.revision, known: known.revision }));
    this.onOtherStore(header.revision);
    this.onNewTerm();
  }
}
