/**
 * Identifies the process that owns a ticket (a key in a wait queue). It is stored in the value of the ticket.
 */
export interface Holder {
  /** The name passed to `connect`. By default, it consists of the host name and the process id. */
  readonly name: string;
  readonly host: string;
  readonly pid: number;
  /** The namespace of the holder's session. */
  readonly ns: string;
}

/** Formats a holder for messages. */
export function describeHolder({ name, host, pid }: Holder): string {
  return `${name} (host ${host}, pid ${pid})`;
}

export function isHolder(holder: unknown): holder is Holder {
  if (typeof holder !== 'object' || holder === null) return false;
  const { name, host, pid, ns } = holder as Partial<Record<keyof Holder, unknown>>;
  return (
    typeof name === 'string' && typeof host === 'string' && typeof pid === 'number' && typeof ns === 'string'
  );
}

/** Returns a unique string for a process. Such strings sort by name. */
export function processKey({ name, host, pid }: Omit<Holder, 'ns'>): string {
  return `${name}\n${host}\n${pid}`;
}
