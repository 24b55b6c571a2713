import type { StoreEvent } from '../../../index.js';
import { type Command, command } from '../../command.js';
import { parseInt64 } from '../../args/option-values.js';
import { printJson } from '../../io/printing.js';
import { bytesAsJson, pairAsJson, printCells } from './printing.js';
import { keyHelp, rangeOf, rangeOptions } from './range.js';

export const kvWatch: Command = command({
  name: 'kv watch',
  description: `Print each change of a key, or of many.

${keyHelp} It goes on until SIGINT or SIGTERM.

A line has put or delete, the revision, the key, the value, and with --prev-kv the value before, with tabs between
them. With --json there is an object for each change, and before the first one {"type":"created"} with the revision
after which nothing is missed.`,
  examples: ['conclave kv watch app/ --prefix'],
  operands: ['KEY'],
  options: {
    ...rangeOptions,
    rev: { value: 'N', description: 'from this revision on; by default from now on', parse: parseInt64 },
    'prev-kv': { description: 'with what stood there before' },
  },
  statuses: { 66: 'the revision is compacted away' },
  prepare: ({ operands: [key], options }) => ({ target: rangeOf(key, options), options }),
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
