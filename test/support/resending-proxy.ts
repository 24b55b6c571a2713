import { isMutation } from '../../src/store/request/caller.js';
import type { Transport } from '../../src/store/transport.js';

/** Sends every write of a transport twice and returns the second response, as a proxy that retries does. */
export function resendWrites(transport: Transport, between: () => unknown = () => {}): void {
  const send = transport.unary.bind(transport);
  const unary: Transport['unary'] = async (endpoint, method, request, options) => {
    if (isMutation(method, request)) {
      await send(endpoint, method, request, options);
      await between();
    }
    return send(endpoint, method, request, options);
  };
  Object.assign(transport, { mayDuplicate: true, unary });
}
