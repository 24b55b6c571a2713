import { Conclave } from '../../../src/index.js';
import { relayOutbox } from '../../../src/integrations/outbox/index.js';

/** A version of Conclave that simulated clients can run. */
export interface Library {
  readonly Conclave: typeof Conclave;
  /** Opens a client over the transport of a World. */
  readonly open: typeof Conclave.over;
  readonly relayOutbox: typeof relayOutbox;
  /** False for a released version, which rejects the options that were added since. */
  readonly isCurrent: boolean;
}

export const currentLibrary: Library = {
  Conclave,
  open: (...args) => Conclave.over(...args),
  relayOutbox,
  isCurrent: true,
};
