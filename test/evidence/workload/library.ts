import { Conclave } from '../../../src/index.js';
import { relayOutbox } from '../../../src/integrations/outbox/index.js';

/** A version of Conclave that simulated clients can run. */
export interface Library {
  readonly Conclave: typeof Conclave;
  /** Opens a client over the transport of a World. */
  readonly open: typeof Conclave.over;
  readonly relayOutbox: typeof relayOutbox;
  /** False for a release that may reject some of the options that the workloads use. */
  readonly hasAllOptions: boolean;
}

export const currentLibrary: Library = {
  Conclave,
  open: (...args) => Conclave.over(...args),
  relayOutbox,
  hasAllOptions: true,
};
