import type { Session } from '../core/session/session.js';

/** Collects cleanup work that continues after a call returns. */
export interface BackgroundCleanup {
  /** Adds cleanup work. Rejections are ignored. */
  add(work: Promise<unknown>): void;
}

/**
 * Runs `work` and returns its result. `close` waits for `work` and for any cleanup that it adds. The call is
 * tracked from the start, because `work` may add its cleanup only when it finishes.
 */
export async function withBackgroundCleanup<T>(
  session: Session,
  work: (cleanup: BackgroundCleanup) => Promise<T>,
): Promise<T> {
  const pending: Promise<unknown>[] = [];
  const result = work({ add: (each) => void pending.push(each.catch(() => {})) });
  session.runInBackground(
    result.then(
      () => Promise.all(pending).then(() => {}),
      () => Promise.all(pending).then(() => {}),
    ),
  );
  return result;
}
