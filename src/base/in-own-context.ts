import { AsyncResource } from 'node:async_hooks';

/**
 * Calls user code in a copy of the current async context. Loops use this so that a value that one call sets
 * with `AsyncLocalStorage.enterWith` reaches neither the loop nor the next call.
 *
 * Each call needs a new resource. Before Node 24, `enterWith` modifies the current resource, so a function
 * from `AsyncLocalStorage.snapshot()` or `AsyncResource.bind()` would keep the value.
 */
export function inOwnContext<T>(callback: () => T): T {
  return new AsyncResource('conclave:callback').runInAsyncScope(callback);
}
