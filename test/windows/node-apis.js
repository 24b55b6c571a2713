// The functions of Node 26 that the Node under Wine lacks, and that core-js does not provide, and one
// correction for Wine.
import fs from 'node:fs';
import { registerHooks } from 'node:module';
import { constants } from 'node:os';
import util from 'node:util';

util.convertProcessSignalToExitCode = (signal) => 128 + constants.signals[signal];

const everything = { recursive: true, force: true };

fs.mkdtempDisposableSync = (prefix) => {
  const path = fs.mkdtempSync(prefix);
  const remove = () => fs.rmSync(path, everything);
  return { path, remove, [Symbol.dispose]: remove };
};

fs.promises.mkdtempDisposable = async (prefix) => {
  const path = await fs.promises.mkdtemp(prefix);
  const remove = () => fs.promises.rm(path, everything);
  return { path, remove, [Symbol.asyncDispose]: remove };
};

// The names that a built-in module exports are fixed, so an import gets a module that adds the new one.
const added = {
  'node:util': 'convertProcessSignalToExitCode',
  'node:fs': 'mkdtempDisposableSync',
  'node:fs/promises': 'mkdtempDisposable',
};
registerHooks({
  resolve(specifier, context, nextResolve) {
    const isImport = [...context.conditions].includes('import') && !context.parentURL?.startsWith('data:');
    if (!isImport || !Object.hasOwn(added, specifier)) return nextResolve(specifier, context);
    const source = `import all from '${specifier}'; export * from '${specifier}'; export default all;
      export const { ${added[specifier]} } = all;`;
    return { url: `data:text/javascript,${encodeURIComponent(source)}`, shortCircuit: true };
  },
});

// TypeScript's API opens a named pipe, and retries until it exists. Its server reserves the name with an instance that it
// never reads. Windows connects no client to that instance, but Wine does, so the first connection is left unused.
const { openSync } = fs;
const occupied = new Set();
fs.openSync = (path, ...rest) => {
  if (String(path).includes('\\pipe\\typescript-sync-') && !occupied.has(path)) {
    openSync(path, ...rest);
    occupied.add(path);
  }
  return openSync(path, ...rest);
};
