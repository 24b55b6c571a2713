import { weakMemo } from '../../base/collections.js';
import { Registry, type RegistryOptions } from '../../base/registry.js';
import type { ClientContext } from './client-context.js';

/** Returns the registry of one client. */
export type PerClient<T> = (client: ClientContext) => Registry<T>;

/**
 * For state that saves the next call a request, such as reserved IDs. A count bounds the memory at any rate of
 * new names, which a timeout would not, and also helps a name that is used only once an hour. Weak references
 * would make requests depend on the garbage collector, so a simulation could not be replayed.
 */
export const keepRecent: Required<RegistryOptions> = { maxIdle: 256 };

/**
 * Gives each client its own registry. A child client shares nothing with its parent, because each has
 * its own session and can close while the other continues.
 */
export function perClient<T>(options: RegistryOptions = {}): PerClient<T> {
  return weakMemo(() => new Registry<T>(options));
}
