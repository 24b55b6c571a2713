import { execFileSync } from 'node:child_process';

/** Tests run the compiled library, so it must be up to date however vitest was started. */
export function setup(): void {
  execFileSync(process.execPath, ['scripts/build.js'], { stdio: 'inherit' });
}
