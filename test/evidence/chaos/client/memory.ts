import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';

setFlagsFromString('--expose-gc');
const gc = runInNewContext('gc') as () => void;

/** Frees all unreachable memory. */
export function collectGarbage(): void {
  gc();
  gc(); // collects what the finalizers of the first pass released
}
