/** Hooks of Node's module loader that substitute mutated modules for compiled ones. See mutate.ts. */
import type { LoadHook } from 'node:module';

/** JavaScript source by module URL. */
export type MutatedModules = Readonly<Record<string, string>>;

let mutated: MutatedModules = {};

export function initialize(modules: MutatedModules): void {
  mutated = modules;
}

export const load: LoadHook = (url, context, nextLoad) => {
  const source = mutated[url];
  return source === undefined ? nextLoad(url, context) : { format: 'module', source, shortCircuit: true };
};
