import type { World } from '../../../../src/testing/index.js';
import { upTo } from '../stretches.js';
import { type NewJob, OldQueue } from './old-queue.js';

interface Filling {
  readonly old: OldQueue;
  readonly size: number;
  /** A time at which no job is due yet. */
  readonly later: number;
  readonly enqueue: (optionsOf?: (index: number) => Partial<NewJob>, count?: number) => string[];
}

/** Leaves deleted keys below the floor, and then returns the first jobs of the rest to the front. */
function returned({ old, size, enqueue }: Filling, count = size): void {
  const ids = enqueue(undefined, 2 * count);
  const running = ids.slice(0, Math.min(Math.ceil(count / 20), 500)); // their keys will share a revision
  old.claim(running);
  old.complete(ids.slice(running.length, count + running.length));
  old.raiseFloors();
  old.release(running);
}

const backlogs: Readonly<Record<string, (filling: Filling) => unknown>> = {
  ready: ({ enqueue }) => enqueue(),
  'of several priorities': ({ enqueue }) => enqueue((index) => ({ priority: (index * 7) % 10 })),
  returned,
  large: ({ enqueue }) => enqueue((index) => (index % 500 < 40 ? { value: `${index}`.padEnd(50_000) } : {})),
  delayed: ({ enqueue, later }) => enqueue((index) => ({ runAt: later + 100 * index })),
  'due together': ({ enqueue, later }) => enqueue(() => ({ runAt: later })),
  'in one group': ({ enqueue }) => enqueue(() => ({ group: 'g' })),
  'in a group each': ({ enqueue }) => enqueue((index) => ({ group: `g${index}` })),
  held: ({ old, enqueue, later }) => {
    old.enqueue([{ id: 'dependency', value: 0, runAt: later, hasDependents: true }]);
    enqueue(() => ({ after: ['dependency'] }));
  },
  mixed: (filling) => {
    const { old, size, later, enqueue } = filling;
    const part = size / 10;
    returned(filling, part);
    old.claim(enqueue(undefined, Math.min(part, 20)));
    const failing = enqueue((index) => (index % 2 ? { group: `strict ${index}` } : {}), Math.min(part, 20));
    old.claim(failing);
    old.retry(failing, later);
    old.enqueue([{ id: 'dependency', value: 0, hasDependents: true }]);
    const kinds: readonly ((index: number) => Partial<NewJob>)[] = [
      () => ({}),
      (index) => ({ id: `user/${index}` }),
      (index) => ({ priority: index % 3 }),
      (index) => ({ runAt: later + (index % 7) }),
      (index) => (index % 100 < 20 ? { group: 'strict 1' } : {}),
      (index) => ({ group: `g${index % 100}` }),
      (index) => (index % 100 < 10 ? { id: `held/${index}`, after: ['dependency'] } : {}),
    ];
    enqueue((index) => kinds[index % kinds.length]!(index), size - part - 2 * Math.min(part, 20) - 1);
  },
};

export interface OldBacklog {
  readonly state: string;
  readonly ids: 'generated' | 'named';
  readonly size: number;
}

export const oldBacklogStates: readonly string[] = Object.keys(backlogs);

export function fillOldQueue(world: World, name: string, { state, ids, size }: OldBacklog): void {
  const old = new OldQueue(world, name);
  let next = 0;
  const enqueue: Filling['enqueue'] = (optionsOf, count = size) =>
    old.enqueue(
      upTo(count).map((index) => {
        const value = next++;
        return { value, ...(ids === 'named' && { id: `user-${value}` }), ...optionsOf?.(index) };
      }),
    );
  backlogs[state]!({ old, size, later: world.wallNow() + 60_000, enqueue });
}
