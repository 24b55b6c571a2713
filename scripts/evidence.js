// node scripts/evidence.js simulation|search|chaos|mutants [arguments]: runs a program of `test/evidence`.
import { enableCompileCache } from 'node:module';
import { resolve } from 'node:path';
import './build.js';
import './evidence-hooks.js';

// The programs start many child processes, which inherit the hooks, and strip the types of each file only once.
process.env['NODE_OPTIONS'] =
  `${process.env['NODE_OPTIONS'] ?? ''} --import=${import.meta.resolve('./evidence-hooks.js')}`;
process.env['NODE_COMPILE_CACHE'] = resolve('.cache/compiled');
enableCompileCache();

const [program] = process.argv.splice(2, 1);
await import(`../test/evidence/${program}/main.ts`);
