import { toText } from '../../../index.js';
import { type Command, command } from '../../command.js';
import { exitStatus, Failure } from '../../failure.js';
import { defined } from '../../args/option.js';
import { oneOf, parseCount, parseInt64 } from '../../args/option-values.js';
import { printJson, printLine } from '../../io/printing.js';
import { pairAsJson, printCells } from './printing.js';
import { keyHelp, rangeOptions, rangeToRead } from './range.js';

const sortTargets = ['key', 'version', 'create', 'mod', 'value'] as const;

export const kvGet: Command = command({
  name: 'kv get',
  description: `Get a key or a range of keys.

${keyHelp}

For a single key, prints the raw value. For a range, prints one line per key: the key, a tab and the value, with
control characters escaped. An empty range prints nothing and exits with 0. With --json, binary values are printed in
valueBase64.`,
  examples: ['conclave kv get app/color', 'conclave kv get app/ --prefix --limit 10 --sort=-mod'],
  operands: ['KEY'],
  options: {
    ...rangeOptions,
    rev: { value: 'N', description: 'read at this revision', parse: parseInt64 },
    limit: { value: 'N', description: 'maximum number of keys to return', parse: parseCount },
    sort: {
      value: 'BY',
      description: `sort by one of ${sortTargets.join(', ')}; prefix with - for descending order, as in --sort=-mod (default key)`,
      parse: parseSort,
    },
    'keys-only': { description: 'print only the keys' },
    'count-only': { description: 'print only the number of keys', overrides: ['limit', 'sort', 'keys-only'] },
  },
  statuses: { 66: 'key not found, or the revision is compacted or in the future' },
  prepare: ({ operands: [key], options }, common) => ({
    key,
    target: rangeToRead(key, options, common),
    options,
  }),
  async run({ store }, { key, target, options }, { isJson, print, signals }) {
    const { rev: revision, limit, sort, 'keys-only': keysOnly, 'count-only': countOnly } = options;
    const { count, kvs, header } = await store.get(target, {
      ...defined({ revision, limit, sort }),
      keysOnly,
      countOnly,
      signal: signals.interruption(),
    });
    if (countOnly) {
      print({ count, revision: header.revision }, String(count));
      return;
    }
    const isOne = target === key;
    if (isOne && kvs.length === 0) {
      const text = `key ${JSON.stringify(key)} not found (revision ${header.revision})`;
      throw new Failure(exitStatus.missing, text);
    }
    for (const kv of kvs) {
      if (isJson) printJson(pairAsJson(kv, !keysOnly));
      else if (keysOnly) printCells(kv.key);
      else if (!isOne) printCells(kv.key, kv.value);
      else if (process.stdout.isTTY) printLine(toText(kv.value));
      else process.stdout.write(Buffer.concat([kv.value, Buffer.from('\n')]));
    }
  },
});

function parseSort(
  text: string,
  option: string,
): readonly [(typeof sortTargets)[number], 'ascend' | 'descend'] {
  return [oneOf(sortTargets)(text.replace(/^-/, ''), option), text.startsWith('-') ? 'descend' : 'ascend'];
}
