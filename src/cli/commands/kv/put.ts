import { type Command, command } from '../../command.js';
import { parseInt64, parseSeconds } from '../../args/option-values.js';
import { printJson, printLine } from '../../io/printing.js';
import { readStdin } from '../../io/stdin.js';
import { pairAsJson, printCells } from './printing.js';
import { checkInNamespace, checkKey, keyHelp } from './range.js';

export const kvPut: Command = command({
  name: 'kv put',
  description: `Write a value to a key.

${keyHelp} If VALUE is -, the value is read from stdin byte for byte. Prints the new revision.`,
  examples: ['conclave kv put app/color green', 'conclave kv put app/logo - < logo.png'],
  operands: ['KEY', 'VALUE'],
  options: {
    lease: {
      value: 'ID',
      description: 'attach the key to this lease; prefix hexadecimal IDs from etcdctl with 0x',
      parse: parseInt64,
      excludes: ['ttl'],
    },
    ttl: {
      value: 'DURATION',
      description: 'delete the key after this time, in whole seconds',
      parse: parseSeconds,
    },
    'prev-kv': { description: 'also print the previous key and value' },
  },
  statuses: { 66: 'lease not found' },
  async prepare({ operands: [key, value], options }, common) {
    checkKey(key);
    checkInNamespace(key, common);
    return { key, value: value === '-' ? await readStdin() : value, options };
  },
  async run({ store }, { key, value, options }, { isJson, signals }) {
    const { ttl: ttlSeconds, 'prev-kv': prevKv } = options;
    const signal = signals.interruption();
    const lease =
      ttlSeconds === undefined ? (options.lease ?? 0n) : (await store.lease.grant({ ttlSeconds })).id;
    const { header, prevKv: before } = await store.put(key, value, { lease, prevKv, signal });
    const { revision } = header;
    if (isJson) {
      const previous = prevKv ? { prevKv: before ? pairAsJson(before) : null } : {};
      printJson({ revision, ...(lease !== 0n && { lease }), ...previous });
      return;
    }
    printLine(String(revision));
    if (before) printCells(before.key, before.value);
  },
});
