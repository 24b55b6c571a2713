// Ensures that nginx and HAProxy are available for testing their documented configurations. Installs them, without
// starting a server, when run as root on Debian or Ubuntu; otherwise prints instructions.
import { canInstall, install, isOnPath } from './apt.js';

const missing = () => ['nginx', 'haproxy'].filter((program) => !isOnPath(program));

if (missing().length > 0 && canInstall()) install(missing());
if (missing().length > 0) {
  console.error(
    `The proxy tests need ${missing().join(' and ')} on the PATH. Install them, or run this script as root on Debian or Ubuntu.`,
  );
  process.exitCode = 1;
}
