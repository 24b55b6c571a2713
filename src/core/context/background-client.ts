import { weakMemo } from '../../base/collections.js';
import { overlay } from '../../base/overlay.js';
import { backgroundStore } from '../../store/traffic-classes.js';
import type { ClientContext } from './client-context.js';

/** Returns the same client with the `backgroundStore` as its `store`. Its sessions and views keep their own. */
export const backgroundClient: (client: ClientContext) => ClientContext = weakMemo((client: ClientContext) =>
  overlay(client, { store: backgroundStore(client.store) }),
);
