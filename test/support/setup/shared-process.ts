/**
 * Keeps a test file from slowing down the later files in its process. Before Node 24, every `AsyncLocalStorage` that
 * was ever used adds work to every promise, and each loaded release of the library brings its own.
 */
import { AsyncLocalStorage } from 'node:async_hooks';
import { afterAll } from 'vitest';

const used = new Set<AsyncLocalStorage<unknown>>();
const run = Reflect.get(AsyncLocalStorage.prototype, 'run');

AsyncLocalStorage.prototype.run = new Proxy(run, {
  apply(target, storage: AsyncLocalStorage<unknown>, args): unknown {
    used.add(storage);
    return Reflect.apply(target, storage, args);
  },
});

afterAll(() => {
  AsyncLocalStorage.prototype.run = run;
  for (const storage of used) storage.disable(); // its next `run` enables it again
});
