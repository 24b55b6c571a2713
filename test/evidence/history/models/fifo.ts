import type { Model } from '../wgl.js';

export type QueueCall =
  /** Each id is enqueued at most once. */
  | { readonly kind: 'enqueue'; readonly id: string }
  | { readonly kind: 'dequeue'; readonly id: string }
  /** A dequeue with an unknown outcome, so the item that it removed is not known. */
  | { readonly kind: 'take' }
  /** A dequeue that found the queue empty. */
  | { readonly kind: 'empty' };

/** Models a FIFO queue. It is the reference for testing the faster `queue-patterns`. */
export const fifoModel: Model<readonly string[], QueueCall> = {
  name: 'FIFO queue',
  initial: [],
  step(items, call) {
    switch (call.kind) {
      case 'enqueue':
        return [...items, call.id];
      case 'dequeue':
        return items[0] === call.id ? items.slice(1) : undefined;
      case 'take':
        return items.length > 0 ? items.slice(1) : undefined;
      case 'empty':
        return items.length === 0 ? items : undefined;
      default:
        return call satisfies never;
    }
  },
  keyOf: (items) => items.join(' '),
  describe: (call) => ('id' in call ? `${call.kind} ${call.id}` : call.kind),
};
