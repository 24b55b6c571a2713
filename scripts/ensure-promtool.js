// Ensures that Prometheus and its `promtool` are available for testing the alerting rules. Installs them, without
// starting a server, when run as root on Debian or Ubuntu; otherwise prints instructions.
import { canInstall, install, isOnPath } from './apt.js';

const missing = () => ['prometheus', 'promtool'].filter((program) => !isOnPath(program));

// One at a time: Debian 12 has both programs in `prometheus`, and only later releases have a `promtool` package.
for (const program of missing()) if (!isOnPath(program) && canInstall()) install([program]);
if (missing().length > 0) {
  console.error(
    `The tests of the alerts need ${missing().join(' and ')}. Install Prometheus, or run this script as root on Debian or Ubuntu.`,
  );
  process.exitCode = 1;
}
