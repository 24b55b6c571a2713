import type { Hold } from '../../index.js';
import { oneLine } from '../failure.js';
import { warn } from '../io/printing.js';

/**
 * When somebody asks for what is held, tells on stderr who it is, why, and what happens now. Then does that.
 *
 * @param reaction what is done, in a word or two
 * @returns what ends it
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
