// Ensures that the tools for injecting network, disk and process faults are installed. Installs them when run
// as root on Debian or Ubuntu; otherwise prints instructions. Chaos runs on loopback need neither these tools
// nor root.
import { existsSync } from 'node:fs';
import { canInstall, install, isOnPath } from './apt.js';

/** Maps each required program or file to the Debian package that provides it. */
const packageOf = {
  ip: 'iproute2',
  nft: 'nftables',
  nsenter: 'util-linux',
  strace: 'strace',
  python3: 'python3',
  gcc: 'gcc',
  '/usr/include/time.h': 'libc6-dev',
};

/** @param {string} what */
const isInstalled = (what) => (what.startsWith('/') ? existsSync(what) : isOnPath(what));
const missing = () => Object.entries(packageOf).filter(([what]) => !isInstalled(what));
const packages = () => missing().map(([, name]) => name);

if (missing().length > 0 && canInstall()) {
  install(packages());
  if (missing().length > 0) process.exitCode = 1;
}
if (missing().length > 0) {
  const programs = missing().map(([program]) => program);
  console.error(
    `Network and disk faults need root and ${programs.join(', ')}. As root, run: apt-get install ${packages().join(' ')}`,
  );
}
