import type { Store } from '../../store/store.js';
import { selectedFormat } from '../format.js';
import { ListReader } from '../lists/read/reader.js';
import type { QueueLayout } from '../model/keys.js';
import { KeyedReader } from './keyed/reader.js';
import type { QueueReader } from './reader.js';

/** The only place where a reader chooses the stored format. Performs no I/O. */
export function openReader(store: Store, layout: QueueLayout): QueueReader {
  return selectedFormat() === 2 ? new ListReader(store, layout) : new KeyedReader(store, layout);
}
