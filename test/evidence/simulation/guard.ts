/** Returns a replacement for a nondeterministic function that throws when called. */
function forbidden(name: string): () => never {
  return () => {
    throw new Error(`${name} was used in a simulation: it would make runs of one seed differ`);
  };
}

/**
 * Makes real time and randomness throw in this process. The library must get both from its Runtime; otherwise
 * a seed would not be reproducible.
 *
 * This does not cover references that modules captured earlier, or Node's internals.
 */
export function forbidNondeterminism(): void {
  const timers = ['setTimeout', 'setInterval', 'setImmediate', 'queueMicrotask'] as const;
  for (const name of timers) replace(globalThis, name, forbidden(name));
  replace(globalThis, 'WeakRef', forbidden('WeakRef'));
  replace(globalThis, 'FinalizationRegistry', forbidden('FinalizationRegistry'));
  replace(Math, 'random', forbidden('Math.random'));
  replace(AbortSignal, 'timeout', forbidden('AbortSignal.timeout'));
  // p-retry reads this clock for a time limit that is never set. A lint rule keeps the library from using it.
  replace(performance, 'now', () => 0);
  replace(process, 'hrtime', forbidden('process.hrtime'));
  replace(crypto, 'randomUUID', forbidden('crypto.randomUUID'));
  replace(crypto, 'getRandomValues', forbidden('crypto.getRandomValues'));
  replace(Date, 'now', forbidden('Date.now'));
  const forbiddenNow = forbidden('new Date()');
  const GuardedDate = new Proxy(Date, {
    construct: (target, args: readonly unknown[]) =>
      args.length === 0 ? forbiddenNow() : (Reflect.construct(target, args) as Date),
  });
  replace(globalThis, 'Date', GuardedDate);
}

function replace(owner: object, name: string, value: unknown): void {
  Object.defineProperty(owner, name, { value, configurable: true, writable: true });
}
