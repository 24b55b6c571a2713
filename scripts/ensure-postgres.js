// Ensures that PostgreSQL is installed for the recipe that uses it for fencing. Installs it, without starting
// it, when run as root on Debian or Ubuntu. Without PostgreSQL, that recipe is skipped.
import { existsSync } from 'node:fs';
import { canInstall, install, isOnPath } from './apt.js';

const isInstalled = () => isOnPath('postgres') || existsSync('/usr/lib/postgresql');

if (!isInstalled() && canInstall()) install(['postgresql']);
if (!isInstalled())
  console.error(
    'Skipping the PostgreSQL recipe. Install PostgreSQL, or run this script as root on Debian or Ubuntu.',
  );
