import { toBytes, toText } from '../../base/bytes.js';
import { decodeName, encodeName, folderPrefix } from '../../base/keys.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { prefix, prefixEnd } from '../../store/model/operations.js';

/** See `Conclave.queues`. Costs one single-key read per queue whose name starts with `namePrefix`. */
export async function* listQueues(
  { store, namespace, closing }: ClientContext,
  namePrefix?: string,
): AsyncGenerator<string, void, undefined> {
  const start = folderPrefix(namespace, 'queue');
  const all = prefix(namePrefix === undefined ? start : start + encodeName(namePrefix));
  let rest = all;
  for (;;) {
    closing.throwIfAborted();
    const { kvs } = await store.get(rest, { limit: 1, keysOnly: true });
    const [first] = kvs;
    if (!first) return;
    const name = toText(first.key).slice(start.length).split('/')[0] ?? '';
    yield decodeName(name);
    rest = { ...all, key: prefixEnd(toBytes(`${start}${name}/`)) };
  }
}
