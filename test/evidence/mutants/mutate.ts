/** Preloaded with `node --import`. Mutates the library while it loads, as specified by `CONCLAVE_MUTANT`. */
import { register } from 'node:module';

const modules = process.env['CONCLAVE_MUTANT'];
if (modules !== undefined)
  register('./mutation-hooks.js', import.meta.url, { data: JSON.parse(modules) as unknown });
