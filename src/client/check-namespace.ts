import { describeStrayCharacters } from '../base/namespace-warning.js';
import { prefix } from '../store/model/operations.js';
import { isDenied } from '../store/request/rejections.js';
import type { Conclave } from './conclave.js';

/**
 * Rejects a namespace with the leftovers of an env file, whose locks would exclude none of the processes that were
 * configured correctly. A namespace that already has keys stays usable, so that its data can be read.
 *
 * @throws TypeError; the errors of a read
 */
export async function rejectMistypedNamespace(
  { store, namespace }: Conclave,
  signal?: AbortSignal,
): Promise<void> {
  const problem = describeStrayCharacters(namespace);
  if (problem === undefined) return;
  try {
    const { kvs } = await store.get(prefix(`${namespace}/`), { keysOnly: true, limit: 1, signal });
    if (kvs.length > 0) return;
  } catch (error) {
    if (isDenied(error)) return; // its role names the namespace exactly, because the first read succeeded
    throw error;
  }
  throw new TypeError(
    `connect: the namespace ${problem}, so it would share no locks or queues with the namespace without them. ` +
      'Check the line endings and quotes of your env file.',
  );
}
