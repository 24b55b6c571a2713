import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';

import { parse } from 'yaml';

import { root, run } from '../project/program.js';
import { documentedBlock } from './readme.js';
import type { Container } from './hosts.js';

interface Service {
  readonly image: string;
  readonly environment: Readonly<Record<string, string>>;
  /** `SOURCE:TARGET` or `SOURCE:TARGET:ro`. */
  readonly volumes: readonly string[];
  /** The word `CMD`, followed by the command to run. */
  readonly healthcheck: { readonly test: readonly string[] };
}

const text = readFileSync(join(root, 'deploy/compose.yaml'), 'utf8');

/** The services in deploy/compose.yaml, with the default of each variable. */
export const services: Readonly<Record<string, Service>> = (
  parse(text.replace(/\$\{\w+:-(\w+)\}/g, '$1'), { merge: true }) as {
    readonly services: Readonly<Record<string, Service>>;
  }
).services;

/**
 * Returns the container that Docker would create for a service.
 *
 * @param folder a substitute for deploy/ that also holds the volumes
 * @param command overrides the image's default command
 */
export function containerOf(name: string, folder: string, command: readonly string[] = ['etcd']): Container {
  const { image, environment, volumes } = services[name]!;
  const mounts = volumes.map((volume) => {
    const [source = '', target = ''] = volume.split(':');
    const path = join(folder, source.startsWith('./') ? source : join('disks', source));
    mkdirSync(path, { recursive: true });
    return [target, path];
  });
  return {
    image,
    command,
    env: environment,
    user: 0,
    mounts: Object.fromEntries(mounts) as Record<string, string>,
  };
}

/** Returns the arguments of each `docker compose` command in a code block of deploy/README.md. */
export async function documentedCommands(
  block: string,
  cwd: string,
  env: Readonly<Record<string, string>> = {},
): Promise<readonly (readonly string[])[]> {
  const lines = documentedBlock(`compose: ${block}`).replace('./certificates.sh\n', '');
  const script = `docker() { printf '%s\\n' "$*"; }\n${lines}`;
  const printed = await run('bash', ['-euc', script], { cwd, env });
  return printed
    .trim()
    .split('\n')
    .map((line) => line.split(' ').slice(1));
}
