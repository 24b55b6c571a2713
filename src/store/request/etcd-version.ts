/**
 * Whether an etcd has a mend that is in all its versions from some on.
 *
 * @param patches the first release with it, by minor version of 3.x; later minor versions have it from their beginning
 */
export function hasMend(version: string, patches: Readonly<Record<number, number>>): boolean {
  const [major = 0, minor = 0, patch = 0] = version.split('.').map(Number);
  if (major !== 3) return major > 3;
  const first = patches[minor];
  return first === undefined ? minor > Math.max(...Object.keys(patches).map(Number)) : patch >= first;
}
