import { decodeName, encodeName, folderPrefix } from '../../base/keys.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { scanNames } from '../../store/read/skip-scan.js';

/** See `Conclave.queues`. Visits only the queues whose names start with `namePrefix`. */
export async function* listQueues(
  { store, namespace, closing }: ClientContext,
  namePrefix?: string,
): AsyncGenerator<string, void, undefined> {
  closing.throwIfAborted();
  const names = await scanNames(store, folderPrefix(namespace, 'queue'), {
    namePrefix: namePrefix === undefined ? '' : encodeName(namePrefix),
    signal: closing,
  });
  for (const name of names.filter((each) => each.endsWith('/'))) {
    yield decodeName(name.slice(0, -1));
    closing.throwIfAborted();
  }
}
