/** Preloaded with `node --import`. Mutates the library while it loads, as specified by `CONCLAVE_MUTANT`. */
import { registerHooks } from 'node:module';

/** TypeScript source by module URL. */
export type MutatedModules = Readonly<Record<string, string>>;

const mutated = JSON.parse(process.env['CONCLAVE_MUTANT'] ?? '{}') as MutatedModules;

registerHooks({
  load(url, context, nextLoad) {
    const source = mutated[url];
    return source === undefined
      ? nextLoad(url, context)
      : { format: 'module-typescript', source, shortCircuit: true };
  },
});
