import { createSecureContext } from 'node:tls';

import { warnOnce } from '../../base/warnings.js';
import { keyProblem, type PemKind, pemProblem } from './pem.js';
import { connectionErrorText } from './transport-error.js';

/** TLS settings. Certificates and keys must be in PEM format, and the key must not be encrypted. */
export interface TlsOptions {
  /**
   * The certificate authority that signed the server certificates.
   *
   * @default the certificate authorities that Node.js trusts
   */
  readonly ca?: string | Uint8Array | undefined;
  /** The client certificate, including any intermediate certificates. Requires `key`. @default none */
  readonly cert?: string | Uint8Array | undefined;
  readonly key?: string | Uint8Array | undefined;
  /**
   * The name to expect in the server certificate.
   *
   * @default the host of the endpoint, or `localhost` for a Unix socket
   */
  readonly serverName?: string | undefined;
}

const knownOptions: readonly string[] = ['ca', 'cert', 'key', 'serverName'];

type NameOf = (option: 'ca' | 'cert' | 'key') => string;

/**
 * @param nameOf returns what to call an option in a message
 * @throws TypeError for an invalid certificate or key, or if only one of `cert` and `key` is set
 */
export function checkedTls(tls: TlsOptions, nameOf: NameOf = (option) => `tls.${option}`): TlsOptions {
  const { ca, cert, key } = tls;
  for (const [name, value] of Object.entries(tls))
    if (value !== undefined && !knownOptions.includes(name))
      warnOnce(`connect: tls.${name} is ignored. The supported options are ${knownOptions.join(', ')}`);
  if ((cert === undefined) !== (key === undefined))
    throw new TypeError(`${nameOf('cert')} and ${nameOf('key')} must be specified together`);
  // Node treats an invalid CA as an empty list, and then reports the server certificate as untrusted.
  if (ca !== undefined) checkedPem(nameOf('ca'), ca, 'certificate');
  if (cert !== undefined && key !== undefined)
    checkIdentity(
      checkedPem(nameOf('cert'), cert, 'certificate'),
      checkedPem(nameOf('key'), key, 'private key'),
      nameOf,
    );
  return tls;
}

function checkedPem(name: string, value: string | Uint8Array, kind: PemKind): Buffer {
  if (typeof value !== 'string' && !ArrayBuffer.isView(value))
    throw new TypeError(
      `${name} must be a string or a Buffer in PEM format. Join several certificates into one`,
    );
  const bytes = toBuffer(value);
  const problem = pemProblem(bytes, kind);
  if (problem !== undefined) throw new TypeError(`${name} ${problem}`);
  return bytes;
}

function checkIdentity(cert: Buffer, key: Buffer, nameOf: NameOf): void {
  try {
    createSecureContext({ cert });
  } catch (cause) {
    throw damaged(nameOf('cert'), cause);
  }
  try {
    createSecureContext({ cert, key });
  } catch (cause) {
    const problem = /values.mismatch/i.test(connectionErrorText(cause))
      ? `does not belong to the first certificate in ${nameOf('cert')}`
      : keyProblem(key);
    throw problem === undefined
      ? damaged(nameOf('key'), cause)
      : new TypeError(`${nameOf('key')} ${problem}`, { cause });
  }
}

function damaged(name: string, cause: unknown): TypeError {
  return new TypeError(`${name} is not a usable certificate or key (${connectionErrorText(cause)})`, {
    cause,
  });
}

/**
 * Converts to a Buffer. Not public, because a user's project may not have the type declarations for Buffer.
 * @internal
 */
export function toBuffer(bytes: string | Uint8Array): Buffer {
  return typeof bytes === 'string'
    ? Buffer.from(bytes)
    : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}
