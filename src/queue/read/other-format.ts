import { readInBatches } from '../../store/read/read-together.js';
import type { Store } from '../../store/store.js';
import { openReader } from './open-reader.js';
import { layoutOf, type QueueId } from './queue-id.js';
import type { OtherFormat } from './reader.js';

/** A queue whose jobs cannot be read. A call of a `Queue` would convert one with an `older` format. */
export interface UnreadQueue extends QueueId {
  readonly kind: 'queue';
  readonly format: OtherFormat;
}

export interface FormatNotice {
  readonly title: string;
  readonly text: string;
  readonly advice: string;
}

export function formatNotice({ name, format }: Pick<UnreadQueue, 'name' | 'format'>): FormatNotice {
  if (format === 'newer')
    return {
      title: 'Written by a newer version',
      text: `queue ${name} has the format of a newer version of Conclave, and cannot be read`,
      advice: 'Upgrade the dashboard and the CLI to that version.',
    };
  return {
    title: 'Waiting for conversion',
    text: `queue ${name} has the format of Conclave 0.5, and cannot be read until it is converted`,
    advice:
      'Upgrade its workers: they convert it when the last old worker is gone. If it has no workers, upgrade its producers, and convert it with conclave queue stat.',
  };
}

/** Returns the reason why a queue cannot be read, as two sentences, if it has another format. Never converts it. */
export async function whyUnread(store: Store, queue: QueueId): Promise<string | undefined> {
  const { reads, finish } = openReader(store, layoutOf(queue)).formatCheck;
  const format = finish(await readInBatches(store, reads));
  if (!format) return undefined;
  const { text, advice } = formatNotice({ name: queue.name, format });
  return `${text}. ${advice}`;
}
