/**
 * Returns whether an etcd version includes a bug fix.
 *
 * @param patches the first patch release with the fix, for each 3.x minor version. Later minor versions
 *   always include the fix.
 */
export function hasFix(version: string, patches: Readonly<Record<number, number>>): boolean {
  const [major = 0, minor = 0, patch = 0] = version.split('.').map(Number);
  if (major !== 3) return major > 3;
  const first = patches[minor];
  return first === undefined ? minor > Math.max(...Object.keys(patches).map(Number)) : patch >= first;
}
