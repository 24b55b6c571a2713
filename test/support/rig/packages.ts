// Installs packages that some tests need but the project does not depend on. Each set is installed once, in
// its own folder.
import { spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, mkdtempDisposableSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { homedir } from 'node:os';
import { join } from 'node:path';
import { run } from '../../project/program.js';

const cache = join(process.env['XDG_CACHE_HOME'] ?? join(homedir(), '.cache'), 'conclave', 'packages');

export const installTimeoutMs = 600_000;

/** @returns the folder that contains their `node_modules` */
export function fromNpm(...packages: readonly string[]): Promise<string> {
  const quietFlags = ['--ignore-scripts', '--no-audit', '--no-fund', '--prefer-offline'];
  return installOnce(['npm', ...packages], (cwd) =>
    run('npm', ['install', '--prefix', cwd, ...quietFlags, ...packages], {
      cwd,
      timeoutMs: installTimeoutMs,
    }),
  );
}

/** @returns a folder for PYTHONPATH */
export async function fromPyPi(...packages: readonly string[]): Promise<string> {
  const python = await run('python3', ['--version'], { cwd: homedir() }); // compiled extensions are specific to a Python version
  const install = ['-m', 'pip', 'install', '--no-compile', '--target', '.', ...packages];
  return installOnce([python.trim(), ...packages], (cwd) =>
    run('python3', install, { cwd, timeoutMs: installTimeoutMs }),
  );
}

/** @returns the folder that contains the jar and its dependencies */
export function fromMaven(group: string, artifact: string, version: string): Promise<string> {
  const pom = `<project>
    <modelVersion>4.0.0</modelVersion><groupId>test</groupId><artifactId>test</artifactId><version>1</version>
    <dependencies>
      <dependency><groupId>${group}</groupId><artifactId>${artifact}</artifactId><version>${version}</version></dependency>
    </dependencies>
  </project>`;
  const copy = ['--quiet', '--batch-mode', 'dependency:copy-dependencies', '-DoutputDirectory=.'];
  return installOnce(['maven', group, artifact, version], (cwd) => {
    writeFileSync(join(cwd, 'pom.xml'), pom);
    return run('mvn', copy, { cwd, timeoutMs: installTimeoutMs });
  });
}

/** @returns the folder of a conda environment. On Linux, its programs are in `bin`. */
export function fromCondaForge(spec: string, platform?: 'win-64'): Promise<string> {
  const create = ['create', '--yes', '--quiet', '--override-channels', '--channel', 'conda-forge', spec];
  const target = platform ? [`--platform=${platform}`] : [];
  return installOnce(['conda-forge', spec, ...target], (cwd) => {
    rmSync(cwd, { recursive: true }); // micromamba rejects a folder that it has not created
    return run('micromamba', [...create, ...target, '--prefix', cwd], {
      cwd: cache,
      timeoutMs: installTimeoutMs,
    });
  });
}

export function hasMicromamba(): boolean {
  return spawnSync('micromamba', ['--version']).status === 0;
}

export function hasPip(): boolean {
  return spawnSync('python3', ['-c', 'import pip']).status === 0;
}

export function hasMaven(): boolean {
  return ['mvn', 'javac'].every((program) => spawnSync(program, ['--version']).status === 0);
}

async function installOnce(
  names: readonly string[],
  install: (folder: string) => Promise<unknown>,
): Promise<string> {
  const folder = join(cache, names.join('+').replaceAll(/[/ ]/g, '-'));
  if (existsSync(folder)) return folder;
  mkdirSync(cache, { recursive: true });
  using scratch = mkdtempDisposableSync(join(cache, '.installing-'));
  try {
    await install(scratch.path);
    renameSync(scratch.path, folder); // atomic, so that no test sees a partial installation
  } catch (error) {
    if (!existsSync(folder)) throw error; // otherwise another test file installed the same set concurrently
  }
  return folder;
}
