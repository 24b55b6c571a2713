// Finds or installs `etcd` and `etcdctl`. It does not start etcd or affect a running etcd.
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';

import { canInstall, install, isOnPath } from './apt.js';

const programs = ['etcd', 'etcdctl'];
const packages = ['etcd-server', 'etcd-client'];

/**
 * Installs etcd if it is missing and the user is root on Debian or Ubuntu.
 *
 * @returns {string | undefined} what is still missing and how to install it, or undefined if nothing is
 */
export function ensureEtcd() {
  if (programs.every(isOnPath)) return undefined;
  if (canInstall() && isOnPath('apt-get') && install(packages)) leaveServiceDisabled();
  const missing = programs.filter((program) => !isOnPath(program));
  if (missing.length === 0) return undefined;
  return `Could not find ${missing.join(' or ')} on the PATH. To install etcd:
    Debian, Ubuntu  sudo apt-get install ${packages.join(' ')}
    macOS           brew install etcd
    download        https://github.com/etcd-io/etcd/releases`;
}

/** Disables the etcd service, which the package enables and which would otherwise start at the next boot. */
function leaveServiceDisabled() {
  if (existsSync('/run/systemd/system')) spawnSync('systemctl', ['disable', 'etcd'], { stdio: 'ignore' });
}
