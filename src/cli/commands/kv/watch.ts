import type { StoreEvent } from '../../../index.js';
import { type Command, command } from '../../command.js';
import { parseInt64 } from '../../args/option-values.js';
import { printJson } from '../../io/printing.js';
import { bytesAsJson, pairAsJson, printCells } from './printing.js';
import { keyHelp, rangeOptions, rangeToRead } from './range.js';

export const kvWatch: Command = command({
  name: 'kv watch',
  description: `Watch a key or a range of keys for changes.

${keyHelp} Runs until SIGINT or SIGTERM.

Prints one tab-separated line per change: put or delete, the revision, the key, the value and, with --prev-kv, the
previous value. With --json, prints one object per change, preceded by a {"type":"created"} object. Every change after
the revision in that object is reported.`,
  examples: ['conclave kv watch app/ --prefix'],
  operands: ['KEY'],
  options: {
    ...rangeOptions,
    rev: { value: 'N', description: 'start at this revision (default: only new changes)', parse: parseInt64 },
    'prev-kv': { description: 'also print the previous value' },
  },
  statuses: { 66: 'the revision is compacted' },
  prepare: ({ operands: [key], options }, common) => ({ target: rangeToRead(key, options, common), options }),
  run: ({ store }, { target, options: { rev: startRevision = 0n, 'prev-kv': prevKv } }, context) =>
    context.signals.untilStopped(async (signal) => {
      for await (const notice of store.watch(target, { startRevision, prevKv, signal })) {
        if (notice.kind === 'created' && context.isJson)
          printJson({ type: 'created', revision: notice.revision });
        if (notice.kind !== 'events') continue;
        for (const event of notice.events) {
          if (context.isJson) printJson(asJson(event, prevKv));
          else printEvent(event);
        }
      }
    }),
});

function asJson({ type, kv, prevKv }: StoreEvent, isWithPrevious: boolean): Record<string, unknown> {
  const now =
    type === 'put' ? pairAsJson(kv) : { ...bytesAsJson('key', kv.key), modRevision: kv.modRevision };
  return { type, ...now, ...(isWithPrevious && { prevKv: prevKv ? pairAsJson(prevKv) : null }) };
}

function printEvent({ type, kv, prevKv }: StoreEvent): void {
  const value = kv.value.length > 0 || prevKv ? [kv.value] : [];
  printCells(type, String(kv.modRevision), kv.key, ...value, ...(prevKv ? [prevKv.value] : []));
}
