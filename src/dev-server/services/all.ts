import type { Engine } from '../../transport/memory/engine.js';
import type { Rpc } from '../rpc.js';
import { administrationServices } from './administration.js';
import { electionService } from './election.js';
import { healthService } from './health.js';
import { kvService } from './kv.js';
import { leaseService } from './lease.js';
import { lockService } from './lock.js';
import { maintenanceService } from './maintenance.js';
import { watchService, type WatchSettings } from './watch.js';

export interface ServiceSettings extends WatchSettings {
  /** Returns the URL at which clients reach the server. */
  readonly address: () => string;
}

/** Returns all methods that the server implements. */
export function servicesOf(engine: Engine, settings: ServiceSettings): readonly Rpc[] {
  return [
    ...kvService(engine),
    ...leaseService(engine),
    ...watchService(engine, settings),
    ...maintenanceService(engine),
    ...administrationServices(engine, settings.address),
    ...lockService(engine),
    ...electionService(engine),
    ...healthService,
  ];
}
