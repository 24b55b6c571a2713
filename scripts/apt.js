// Installs Debian packages as root, without starting their services. Used by the ensure-*.js scripts.
import { spawnSync } from 'node:child_process';
import { accessSync, constants, existsSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import { delimiter, join } from 'node:path';

const installLimitMs = 10 * 60_000;

/** @param {string} program */
export function isOnPath(program) {
  const file = process.platform === 'win32' ? `${program}.exe` : program;
  return (process.env['PATH'] ?? '').split(delimiter).some((folder) => isExecutable(join(folder, file)));
}

/** @param {string} path */
function isExecutable(path) {
  try {
    accessSync(path, constants.X_OK);
    return true;
  } catch {
    return false;
  }
}

/** Returns whether `install` can work, which requires root on Debian or Ubuntu. */
export function canInstall() {
  return process.getuid?.() === 0 && isDebian();
}

/**
 * @param {readonly string[]} packages
 * @returns {boolean} whether it succeeded
 */
export function install(packages) {
  return withoutStartingServices(
    () => aptGet('update') && aptGet('install', '-y', '--no-install-recommends', ...packages),
  );
}

function isDebian() {
  if (!existsSync('/etc/os-release')) return false;
  return /^(ID|ID_LIKE)=.*(debian|ubuntu)/m.test(readFileSync('/etc/os-release', 'utf8'));
}

/**
 * @param {string[]} args
 * @returns {boolean} whether it succeeded
 */
function aptGet(...args) {
  const wait = ['-o', 'DPkg::Lock::Timeout=120', '-o', 'Acquire::Retries=3'];
  const { status } = spawnSync('apt-get', [...wait, '-q', ...args], {
    stdio: ['ignore', 'inherit', 'inherit'],
    env: { ...process.env, DEBIAN_FRONTEND: 'noninteractive' },
    timeout: installLimitMs,
  });
  return status === 0;
}

/**
 * Runs `install` with a temporary policy-rc.d that stops Debian from starting the installed services. The
 * previous policy is restored whether or not the installation succeeds.
 *
 * @param {() => boolean} install
 */
function withoutStartingServices(install) {
  const policy = '/usr/sbin/policy-rc.d';
  const backup = `${policy}.before-conclave`;
  const finishFirst = () => {}; // An interrupt stops only apt-get, so that the `finally` block still runs.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.on(signal, finishFirst);
  if (existsSync(policy)) renameSync(policy, backup);
  try {
    writeFileSync(policy, '#!/bin/sh\nexit 101\n', { mode: 0o755 });
    return install();
  } finally {
    rmSync(policy, { force: true });
    if (existsSync(backup)) renameSync(backup, policy);
    for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP']) process.off(signal, finishFirst);
  }
}
