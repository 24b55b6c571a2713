// Compiles `src` to `.modules`, and bundles that into `dist`. Does nothing if both are up to date. It does not check
// types: `npm run check` does.
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

process.chdir(join(import.meta.dirname, '..'));

const stampPath = '.cache/build-stamp';
const settings = ['package.json', 'package-lock.json', 'tsconfig.json', 'tsconfig.build.json'];
const steps = ['bundle.js', 'build-page.js', 'build-handler-programs.js'];
const scripts = ['build.js', 'declarations.js', ...steps].map((name) => `scripts/${name}`);
const outputs = ['.modules', 'dist'];

const inputs = digest([...filesIn('src'), ...settings.filter(existsSync), ...scripts]);
const stamp = () => `${inputs} ${digest(outputs.flatMap(filesIn))}`;

if (!existsSync(stampPath) || readFileSync(stampPath, 'utf8') !== stamp()) {
  for (const folder of outputs) rmSync(folder, { recursive: true, force: true });
  compile();
  for (const step of steps) await import(`./${step}`);
  mkdirSync('.cache', { recursive: true });
  writeFileSync(stampPath, stamp());
}

function compile() {
  const tsc = fileURLToPath(new URL('bin/tsc', import.meta.resolve('typescript/package.json')));
  const args = [tsc, '-p', 'tsconfig.build.json', '--noCheck'];
  if (spawnSync(process.execPath, args, { stdio: 'inherit' }).status !== 0) process.exit(1);
}

/** @param {string} folder */
function filesIn(folder) {
  if (!existsSync(folder)) return [];
  return readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
    .sort();
}

/** @param {string[]} files */
function digest(files) {
  const hash = createHash('sha256');
  for (const file of files) hash.update(`\0${file}\0`).update(readFileSync(file));
  return hash.digest('hex');
}
