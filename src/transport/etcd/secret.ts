import { TransportError } from '../../store/transport.js';
import { connectionErrorText } from './transport-error.js';

/** Reads an option that may be a function. A failure may be transient, so it is reported as `unavailable`. */
export async function secret<T>(option: string, read: () => T | Promise<T>): Promise<T> {
  try {
    return await read();
  } catch (cause) {
    throw new TransportError(
      'unavailable',
      `failed to read the ${option} option: ${connectionErrorText(cause)}`,
      {
        neverSent: true,
        isTemporary: true,
        cause,
      },
    );
  }
}

/** @throws TypeError unless `password` is a string. The message names only its type. */
export function checkedPassword(password: unknown): string {
  if (typeof password === 'string') return password;
  const found = ArrayBuffer.isView(password)
    ? "a Buffer; read the file with the encoding 'utf8'"
    : typeof password;
  throw new TypeError(`password must be a string, got ${found}`);
}
