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
  const onRequest = (): void => {
    warn(`${oneLine(releaseRequested.reason)}: ${reaction}`);
    react();
  };
  if (releaseRequested.aborted) onRequest();
  else releaseRequested.addEventListener('abort', onRequest, { once: true });
  return () => releaseRequested.removeEventListener('abort', onRequest);
}
