// Lets Node run the TypeScript in `test` without vitest. An import of `.js` resolves to the `.ts` file, and an import of
// `src` to its output in `.modules`, where the library finds the programs of its threads.
import { existsSync } from 'node:fs';
import { registerHooks } from 'node:module';

const sources = import.meta.resolve('../src/');
const modules = import.meta.resolve('../.modules/');

registerHooks({
  resolve(specifier, context, nextResolve) {
    if (!specifier.startsWith('.') || !context.parentURL?.endsWith('.ts'))
      return nextResolve(specifier, context);
    const url = new URL(specifier, context.parentURL).href.replace(sources, modules);
    return nextResolve(existsSync(new URL(url)) ? url : url.replace(/\.js$/, '.ts'), context);
  },
});
