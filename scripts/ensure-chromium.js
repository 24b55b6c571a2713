// Ensures that Chromium is available for the browser tests. Installs it when run as root on Debian or Ubuntu;
// otherwise prints instructions. Set CHROMIUM to use an executable that is not on the PATH.
import { canInstall, install, isOnPath } from './apt.js';

const isInstalled = () => Boolean(process.env['CHROMIUM']) || isOnPath('chromium');

if (!isInstalled() && canInstall()) install(['chromium']);
if (!isInstalled()) {
  console.error(
    'The browser tests need Chromium. Install it, and set CHROMIUM to its path if it is not on the PATH.',
  );
  process.exitCode = 1;
}
