import type { ClientContext } from '../../../src/core/context/client-context.js';
import type { Conclave } from '../../../src/index.js';

/** Returns the private state of a client of any version. Version 0.1 keeps it in `connection`. */
export function contextOf(conclave: Conclave): ClientContext {
  const fields = conclave as unknown as { client?: ClientContext; connection: ClientContext };
  return fields.client ?? fields.connection;
}
