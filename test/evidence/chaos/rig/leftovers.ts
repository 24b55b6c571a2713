let created = 0;

/**
 * Returns a name for a kernel resource. The name contains the owner's pid, so leftovers of dead runs can be
 * identified.
 */
export function ownName(): string {
  created += 1;
  return `conclave-${process.pid}-${created}`;
}

/** Whether the resource with this name belongs to a process that has exited. */
export function isLeftover(name: string): boolean {
  const pid = /^conclave-(\d+)-\d+/.exec(name)?.[1];
  return pid !== undefined && !isAlive(Number(pid));
}

function isAlive(pid: number): boolean {
  try {
    process.kill(pid, 0);
    return true;
  } catch (error) {
    return (error as NodeJS.ErrnoException).code === 'EPERM';
  }
}
