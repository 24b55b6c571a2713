import { QueueLayout } from '../model/keys.js';

/** Identifies a queue in any namespace. */
export interface QueueId {
  readonly namespace: string;
  readonly name: string;
}

/** @throws TypeError, RangeError for an invalid name */
export function layoutOf({ namespace, name }: QueueId): QueueLayout {
  return new QueueLayout(namespace, name);
}
