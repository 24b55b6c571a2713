import { join } from 'node:path';
import { fromCondaForge, fromNpm } from '../../support/rig/packages.js';

/** Whether the programs below exist for this machine. */
export const isSupported: boolean = process.platform === 'linux' && ['x64', 'arm64'].includes(process.arch);

const { arch } = process;

/** Installs one package, and returns the path of a file in it. */
async function fileOf(name: string, version: string, file: string): Promise<string> {
  return join(await fromNpm(`${name}@${version}`), 'node_modules', name, file);
}

/** Returns whether a runtime such as `Node 22` has to be installed from conda-forge. */
export function needsConda(runtime: string): boolean {
  return runtime.startsWith('Node') && !process.version.startsWith(`v${runtime.split(' ')[1]!}.`);
}

/** Installs a runtime such as `Node 22` or `Bun 1.5`, and returns the path of its executable. */
export async function installRuntime(runtime: string): Promise<string> {
  const [name, version] = runtime.split(' ') as [string, string];
  if (name === 'Bun')
    return fileOf(`@oven/bun-linux-${arch === 'x64' ? arch : 'aarch64'}`, version, 'bin/bun');
  if (name === 'Deno') return fileOf(`@deno/linux-${arch}-glibc`, version, 'deno');
  return needsConda(runtime) ? join(await fromCondaForge(`nodejs=${version}`), 'bin/node') : process.execPath;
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
