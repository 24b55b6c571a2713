// The functions of Node 26 that the Node under Wine lacks, and that core-js does not provide.
import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { constants } from 'node:os';
import util from 'node:util';

// The version in core-js can only guess.
Object.defineProperty(Error, 'isError', {
  // oxlint-disable-next-line typescript/no-deprecated -- this stands in for its replacement
  value: util.types.isNativeError,
  writable: true,
  configurable: true,
});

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

syncBuiltinESMExports();
