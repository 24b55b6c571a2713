import { whenAborted } from '../../base/cancellation.js';
import type { Hold } from '../../index.js';
import { oneLine } from '../failure.js';
import { warn } from '../io/printing.js';

/**
 * Handles a release request: prints the requester, the reason and the reaction to stderr, then calls `react`.
 *
 * @param reaction a few words that describe what `react` does
 * @returns a function that removes the listener
 */
export function onReleaseRequest(
  { releaseRequested }: Hold,
  reaction: string,
  react: () => void,
): () => void {
  return whenAborted(releaseRequested, () => {
    warn(`${oneLine(releaseRequested.reason)}: ${reaction}`);
    react();
  });
}
