import { type Command, command } from '../../command.js';
import { printJson, printLine, warn } from '../../io/printing.js';
import { pairAsJson, printCells } from './printing.js';
import { checkInNamespace, keyHelp, rangeOf, rangeOptions } from './range.js';

export const kvDel: Command = command({
  name: 'kv del',
  description: `Delete a key or a range of keys.

${keyHelp} Prints the number of deleted keys. It is not an error if no key matches.`,
  examples: ['conclave kv del app/color', 'conclave kv del app/ --prefix --prev-kv'],
  operands: ['KEY'],
  options: { ...rangeOptions, 'prev-kv': { description: 'also print the deleted keys and values' } },
  prepare({ operands: [key], options }, common) {
    const target = rangeOf(key, options);
    checkInNamespace(key, common, options);
    return { target, prevKv: options['prev-kv'] };
  },
  async run({ store }, { target, prevKv }, { isJson, signals }) {
    const signal = signals.interruption();
    const { deleted, prevKvs, header } = await store.remove(target, { prevKv, signal });
    if (deleted === 0) warn('no key matches, so nothing was deleted');
    if (isJson) {
      const previous = prevKv ? { prevKvs: prevKvs.map((kv) => pairAsJson(kv)) } : {};
      printJson({ deleted, revision: header.revision, ...previous });
      return;
    }
    printLine(String(deleted));
    for (const { key, value } of prevKvs) printCells(key, value);
  },
});
