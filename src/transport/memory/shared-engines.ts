import { UnsupportedError } from '../../base/errors.js';
import type { Engine } from './engine.js';

export interface SharedEngine {
  readonly engine: Engine;
  users: number;
}

/** The state shared by all copies of this package in one process. */
interface Registry {
  readonly version: number;
  readonly engines: Map<string, SharedEngine>;
}

/**
 * Increase this when an older transport cannot use the engine because its methods, requests, responses or
 * errors changed.
 */
const version = 1;
const registryKey = Symbol.for('conclave.memory');

/**
 * Returns the engines that are shared by name. A process may load this package twice, in two versions or
 * through two dependencies. If each copy had its own engine, two clients could hold the same lock.
 *
 * @throws UnsupportedError if a copy that was loaded earlier shares its engines in an incompatible way
 */
export function sharedEngines(): Map<string, SharedEngine> {
  const common = globalThis as { [registryKey]?: Registry | undefined };
  common[registryKey] ??= { version, engines: new Map() };
  const registry = common[registryKey];
  if (registry.version === version) return registry.engines;
  throw new UnsupportedError(
    'another version of conclave in this process shares `memory:NAME` engines in an incompatible way. ' +
      'Use a single version, or connect to etcd',
  );
}
