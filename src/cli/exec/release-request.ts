import { whenAborted } from '../../base/cancellation.js';
import type { Hold } from '../../index.js';
import { oneLine } from '../failure.js';
import { warn } from '../io/printing.js';

/**
 * Handles a release request: calls `react`, and prints the requester, the reason and the reaction to stderr.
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
    react();
    warn(`${oneLine(releaseRequested.reason)}: ${reaction}`);
  });
}
