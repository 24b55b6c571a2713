import type { Engine } from '../../transport/memory/engine.js';
import type { Method } from '../methods.js';
import { type Rpc, rpcOf } from '../rpc.js';
import { authService, clusterService } from './administration.js';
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

/** Pairs each method with its handler. */
export function rpcsOf(
  methods: readonly Method[],
  engine: Engine,
  settings: ServiceSettings,
): readonly Rpc[] {
  const services: Readonly<Record<string, Readonly<Record<string, unknown>>>> = {
    KV: kvService(engine),
    Lease: leaseService(engine),
    Watch: watchService(engine, settings),
    Maintenance: maintenanceService(engine),
    Cluster: clusterService(engine, settings.address),
    Auth: authService(engine),
    Lock: lockService(engine),
    Election: electionService(engine),
    Health: healthService,
  };
  return methods.map((method) => {
    const { parent, localName } = method.descriptor;
    return rpcOf(method, services[parent.name]?.[localName]);
  });
}
