import { type Context, context } from '@opentelemetry/api';
import type { Scope } from '../../base/activity.js';
import type { Hold } from '../../index.js';

const contexts = new WeakMap<object, Context>();

/**
 * Returns the context that contains the span of a hold or delivery. Callbacks of `run` and `work` run in this
 * context automatically. After `acquire` or `receive`, use `context.with(contextOf(hold), work)`.
 *
 * @returns the active context if the hold has no span, for example because `instrument` was not called
 * @throws TypeError if the argument is not a hold
 */
export function contextOf(hold: Hold): Context {
  if (!('fencingToken' in Object(hold)))
    throw new TypeError('contextOf requires a hold or a delivery. Await acquire() or receive() first.');
  return contexts.get(hold) ?? context.active();
}

/** Stores the context for `contextOf`. */
export function storeContext({ hold }: Scope, inner: Context): void {
  if (hold) contexts.set(hold, inner);
}

/** Makes the scope's callback run in this context. */
export function enterContext(scope: Scope, inner: Context): void {
  scope.around = (callback) => context.with(inner, callback);
}
