// Ensures that Wine is available for running Node for Windows, and `ld` for linking a DLL that Wine 8 lacks. Installs
// both when run as root on Debian or Ubuntu; otherwise prints instructions.
import { canInstall, install, isOnPath } from './apt.js';

const programs = ['wine', 'wineserver', 'ld'];

if (!programs.every(isOnPath) && canInstall()) install(['wine64', 'wine', 'binutils']);
if (!programs.every(isOnPath)) {
  console.error(
    'The Windows tests need Wine and ld. Install Wine and binutils, or run this script as root on Debian or Ubuntu.',
  );
  process.exitCode = 1;
}
