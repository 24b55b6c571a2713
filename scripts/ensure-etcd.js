// Ensures that `etcd` and `etcdctl` are on the PATH. Installs them when run as root on Debian or Ubuntu;
// otherwise prints instructions. It does not start etcd or affect a running etcd.
import { spawnSync } from 'node:child_process';
import { existsSync } from 'node:fs';

import { canInstall, install, isOnPath } from './apt.js';

const programs = ['etcd', 'etcdctl'];
const packages = ['etcd-server', 'etcd-client'];

/** Disables the etcd service, which the package enables and which would otherwise start at the next boot. */
function leaveServiceDisabled() {
  if (existsSync('/run/systemd/system')) spawnSync('systemctl', ['disable', 'etcd'], { stdio: 'ignore' });
}

const areHere = () => programs.every(isOnPath);
if (!areHere() && canInstall() && install(packages)) leaveServiceDisabled();
if (!areHere()) {
  console.error(
    `The tests need ${programs.join(' and ')} on the PATH. Run "apt-get install ${packages.join(' ')}" as root, or download them from https://github.com/etcd-io/etcd/releases`,
  );
  process.exitCode = 1;
}
