/** Preloaded into a process (`node --import`): breaks the library as the environment says, while it is being loaded. */
import { register } from 'node:module';

const modules = process.env['CONCLAVE_MUTANT'];
if (modules !== undefined)
  register('./mutation-hooks.js', import.meta.url, { data: JSON.parse(modules) as unknown });
