import type { ClientContext } from '../../../src/core/context/client-context.js';
import type { Conclave } from '../../../src/index.js';
import { formatSwitch } from '../../../src/queue/format.js';

/** Returns the private state of a client of any version. Version 0.1 keeps it in `connection`. */
export function contextOf(conclave: Conclave): ClientContext {
  const fields = conclave as unknown as { client?: ClientContext; connection: ClientContext };
  return fields.client ?? fields.connection;
}

/** Creates a queue object with the stored format of a client's queues. */
export function inQueueFormat<T>(
  { queueFormat }: { readonly queueFormat?: 2 | undefined },
  create: () => T,
): T {
  const selected: unknown = Reflect.get(globalThis, formatSwitch);
  Reflect.set(globalThis, formatSwitch, queueFormat ?? selected);
  try {
    return create();
  } finally {
    Reflect.set(globalThis, formatSwitch, selected);
  }
}
