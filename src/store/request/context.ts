import type { Runtime } from '../../base/runtime.js';
import type { Endpoints } from './endpoints.js';
import type { HighWater } from './high-water.js';
import type { Transport } from '../transport.js';

/** What calls, watches and leases of a store share: the way to its members, and what these have shown. */
export interface StoreContext {
  readonly transport: Transport;
  readonly runtime: Runtime;
  readonly endpoints: Endpoints;
  readonly highWater: HighWater;
}
