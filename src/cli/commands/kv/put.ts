import { type Command, command } from '../../command.js';
import { usageError } from '../../failure.js';
import { parseInt64, parseSeconds } from '../../args/option-values.js';
import { printJson, printLine } from '../../io/printing.js';
import { readStdin } from '../../io/stdin.js';
import { pairAsJson, printCells } from './printing.js';
import { keyHelp } from './range.js';

export const kvPut: Command = command({
  name: 'kv put',
  description: `Put a value at a key.

${keyHelp} If VALUE is -, it is read from stdin, every byte of it. conclave prints the revision.`,
  examples: ['conclave kv put app/color green', 'conclave kv put app/logo - < logo.png'],
  operands: ['KEY', 'VALUE'],
  options: {
    lease: {
      value: 'ID',
      description: 'delete the key when this lease ends; with 0x before an ID as etcdctl shows it',
      parse: parseInt64,
      excludes: ['ttl'],
    },
    ttl: {
      value: 'DURATION',
      description: 'delete the key when this time has passed; whole seconds',
      parse: parseSeconds,
    },
    'prev-kv': { description: 'print what stood there before' },
  },
  statuses: { 66: 'there is no such lease' },
  async prepare({ operands: [key, value], options }) {
    if (key === '') throw usageError('KEY is empty');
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
