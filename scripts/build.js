// Compiles `src` to `.modules` incrementally, and bundles that into `dist`. Does nothing if both are up to date.
import { spawnSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

process.chdir(fileURLToPath(new URL('..', import.meta.url)));

const cache = '.cache/build';
const statePath = `${cache}/state.json`;
const settings = ['package.json', 'package-lock.json', 'tsconfig.json', 'tsconfig.build.json'];
const steps = ['bundle.js', 'build-page.js', 'build-handler-programs.js'];
const scripts = ['build.js', ...steps].map((name) => `scripts/${name}`);
const outputs = ['.modules', 'dist'];

const sources = filesIn('src');
const inputs = digest([...sources, ...settings.filter(existsSync), ...scripts]);
/** @type {{ sources: string[], inputs: string, outputs: string } | undefined} */
const last = existsSync(statePath) ? JSON.parse(readFileSync(statePath, 'utf8')) : undefined;
// tsc neither restores an output that was changed nor removes the output of a deleted source.
const isReusable = last?.outputs === digest(outputs.flatMap(filesIn)) && last.sources.every(existsSync);

if (!isReusable || last.inputs !== inputs) {
  if (!isReusable) for (const folder of [...outputs, cache]) rmSync(folder, { recursive: true, force: true });
  const isBuilt = await compile();
  // Saved after a failure too, so that fixing a type error does not cost a full build.
  const state = { sources, inputs: isBuilt ? inputs : '', outputs: digest(outputs.flatMap(filesIn)) };
  mkdirSync(cache, { recursive: true });
  writeFileSync(statePath, JSON.stringify(state));
  if (!isBuilt) process.exitCode = 1;
}

/** @returns {Promise<boolean>} false if tsc reported errors */
async function compile() {
  const tsc = fileURLToPath(import.meta.resolve('typescript/bin/tsc'));
  const args = ['-p', 'tsconfig.build.json', '--incremental', '--tsBuildInfoFile', `${cache}/tsc.json`];
  if (spawnSync(process.execPath, [tsc, ...args], { stdio: 'inherit' }).status !== 0) return false;
  rmSync('dist', { recursive: true, force: true });
  for (const step of steps) await import(`./${step}`);
  return true;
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
