// node scripts/evidence.js simulation|search|chaos|mutants [arguments]: runs a program of `test/evidence`.
//
// Node does not resolve an import of `.js` to a `.ts` file, so the test code is first transpiled to `.evidence`, where
// `src` links to `.modules`.
import { buildSync } from 'esbuild';
import { lstatSync, readdirSync, rmSync, symlinkSync } from 'node:fs';
import './build.js';

buildSync({
  absWorkingDir: process.cwd(),
  entryPoints: readdirSync('test', { recursive: true, encoding: 'utf8' })
    .filter((name) => /(?<!\.test|\.d)\.ts$/.test(name))
    .map((name) => `test/${name}`),
  outbase: '.',
  outdir: '.evidence',
  target: 'es2025',
  sourcemap: true,
});
link('.evidence/src', '../.modules');
link('.evidence/scripts', '../scripts');

const [program] = process.argv.splice(2, 1);
await import(`../.evidence/test/evidence/${program}/main.js`);

/**
 * @param {string} path
 * @param {string} target
 */
function link(path, target) {
  if (lstatSync(path, { throwIfNoEntry: false })?.isSymbolicLink()) return;
  rmSync(path, { recursive: true, force: true });
  symlinkSync(target, path);
}
