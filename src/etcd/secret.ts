import { TransportError } from '../store/transport.js';
import { errorText } from './transport-error.js';

/** Reads an option that may be a function. A failure may be transient, so it is reported as `unavailable`. */
export async function secret<T>(option: string, read: () => T | Promise<T>): Promise<T> {
  try {
    return await read();
  } catch (cause) {
    throw new TransportError('unavailable', `failed to read the ${option} option: ${errorText(cause)}`, {
      neverSent: true,
      cause,
    });
  }
}
