import { put } from '../../../src/index.js';
import type { World } from '../../../src/testing/index.js';
import { Engine } from '../../../src/transport/memory/engine.js';
import type { JournalEntry } from '../../../src/transport/memory/journal.js';

const methods = [
  'execute',
  'watchStream',
  'keepAliveStream',
  'expireLease',
  'leaseLeftMs',
  'extendLeases',
  'image',
  'close',
] as const;
const settings = ['noSpace', 'raftTerm', 'maxTxnOps'] as const;

/**
 * Replaces the data of a World's etcd with a snapshot. The term stays and the revision grows, so clients cannot detect
 * the restore, and the sessions of the snapshot survive. A World can be restored once.
 *
 * A World has no such fault, so this redirects its engine to a new one.
 */
export function restore(world: World, snapshot: readonly JournalEntry[]): void {
  const { engine, revision } = world;
  const next = new Engine({ runtime: world.store.context.runtime, past: snapshot });
  while (next.execute('put', put('\0filler', '')).header.revision <= revision);
  engine.close();
  for (const name of methods) Reflect.set(engine, name, next[name].bind(next));
  for (const name of settings) Reflect.set(next, name, engine[name]);
  for (const name of [...settings, 'compactedRevision'] as const)
    Object.defineProperty(engine, name, {
      get: () => next[name],
      set(value) {
        Reflect.set(next, name, value);
      },
    });
}
