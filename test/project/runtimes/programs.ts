import { join } from 'node:path';
import { fromNpm } from '../../support/rig/packages.js';

/** Whether the programs below exist for this machine. */
export const isSupported: boolean = process.platform === 'linux' && ['x64', 'arm64'].includes(process.arch);

const { arch } = process;

/** Installs one package, and returns the path of a file in it. */
async function fileOf(name: string, version: string, file: string): Promise<string> {
  return join(await fromNpm(`${name}@${version}`), 'node_modules', name, file);
}

/** Installs a runtime such as `Bun 1.5`, and returns the path of its executable. Node is the one that runs the tests. */
export async function installRuntime(runtime: string): Promise<string> {
  const [name, version] = runtime.split(' ') as [string, string];
  if (name === 'Bun')
    return fileOf(`@oven/bun-linux-${arch === 'x64' ? arch : 'aarch64'}`, version, 'bin/bun');
  if (name === 'Deno') return fileOf(`@deno/linux-${arch}-glibc`, version, 'deno');
  return process.execPath;
}

export function installPnpm(): Promise<string> {
  return fileOf(`@pnpm/exe.linux-${arch}`, '12.31', 'pnpm');
}

/** Installs the loaders, and returns the file that each word of a command stands for. */
export async function installLoaders(): Promise<Record<string, string>> {
  const [tsx, tsNode] = await Promise.all([
    fileOf('tsx', '4.23', 'dist/cli.mjs'),
    fromNpm('ts-node@10.9', 'typescript@5.9').then((folder) => join(folder, 'node_modules/ts-node')),
  ]);
  return {
    tsx,
    'ts-node': join(tsNode, 'dist/bin.js'),
    'ts-node/esm/transpile-only': join(tsNode, 'esm/transpile-only.mjs'),
  };
}
