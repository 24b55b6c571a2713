import type { Session } from '../../core/session/session.js';
import { conflictsBeforeTurn } from '../model/edit.js';
import type { QueueLayout } from '../model/keys.js';

/**
 * One changed list fails a whole plan, and the next plan starts with the same lists. Callers that cancel the oldest
 * jobs could thus stop all dispatching. A dispatcher that keeps losing therefore makes all edits wait, as an edit does
 * with those of its job (`editJob`). Safety never depends on it, and the edits end a pause that lasts too long.
 */
export class EditPause {
  readonly #session: Session;
  readonly #key: string;
  #conflicts = 0;
  /** The key may exist. */
  #isWritten = false;
  /** The latest write, which the next has to follow. It never rejects. */
  #writing: Promise<unknown> = Promise.resolve();

  constructor(session: Session, layout: QueueLayout) {
    this.#session = session;
    this.#key = layout.dispatcherTurn;
  }

  /** Records that a plan was not applied. */
  onConflict(): void {
    const { store, leaseId } = this.#session;
    this.#conflicts++;
    if (this.#conflicts % conflictsBeforeTurn > 0) return; // an edit may have ended the previous pause
    this.#isWritten = true;
    this.#write(() => store.put(this.#key, '', { lease: leaseId }));
  }

  /** Called after any worker's turn, and when nothing is left to plan. */
  end(): void {
    this.#conflicts = 0;
    if (!this.#isWritten) return;
    this.#isWritten = false;
    this.#write(() => this.#session.store.remove(this.#key));
  }

  #write(write: () => Promise<unknown>): void {
    this.#writing = this.#writing.then(write).catch(() => {
      this.#isWritten = true;
    });
  }
}
