import type { Reporter } from '../../base/reporter.js';
import type { Runtime } from '../../base/runtime.js';
import type { Endpoints } from './endpoints.js';
import type { HighWater } from './high-water.js';
import type { Transport } from '../transport.js';

/**
 * The state that the calls, watches and leases of a store share: how to reach the members, and what they have
 * reported.
 */
export interface StoreContext {
  readonly transport: Transport;
  readonly runtime: Runtime;
  readonly reporter: Reporter;
  readonly endpoints: Endpoints;
  readonly highWater: HighWater;
}
