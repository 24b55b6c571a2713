// Ensures that Redis is available for comparing the migration guide with BullMQ. Installs it, without starting a
// server, when run as root on Debian or Ubuntu; otherwise prints instructions.
import { canInstall, install, isOnPath } from './apt.js';

if (!isOnPath('redis-server') && canInstall()) install(['redis-server']);
if (!isOnPath('redis-server')) {
  console.error(
    'The tests of the migration guide need redis-server. Install Redis, or run this script as root on Debian or Ubuntu.',
  );
  process.exitCode = 1;
}
