import { createSecureContext } from 'node:tls';

import { errorText } from './transport-error.js';

/** TLS settings. Certificates and keys must be in PEM format. */
export interface TlsOptions {
  /**
   * The certificate authority that signed the server certificates.
   *
   * @default the certificate authorities that Node.js trusts
   */
  readonly ca?: string | Uint8Array;
  /** The client certificate, including any intermediate certificates. Requires `key`. @default none */
  readonly cert?: string | Uint8Array;
  readonly key?: string | Uint8Array;
  /**
   * The name to expect in the server certificate.
   *
   * @default the host of the endpoint, or `localhost` for a Unix socket
   */
  readonly serverName?: string;
}

/** @throws TypeError for an invalid certificate or key, or if only one of `cert` and `key` is set */
export function checkedTls(tls: TlsOptions): TlsOptions {
  const { ca, cert, key } = tls;
  if ((cert === undefined) !== (key === undefined))
    throw new TypeError('tls.cert and tls.key must be specified together');
  // Node treats an invalid CA as an empty list, and then reports the server certificate as untrusted.
  if (ca !== undefined) checkPem('tls.ca', ca, 'certificate');
  if (cert !== undefined) checkPem('tls.cert', cert, 'certificate');
  if (key !== undefined) checkPem('tls.key', key, 'private key');
  try {
    createSecureContext({
      ...(ca && { ca: toBuffer(ca) }),
      ...(cert && { cert: toBuffer(cert) }),
      ...(key && { key: toBuffer(key) }),
    });
  } catch (cause) {
    throw new TypeError(`tls contains an invalid certificate or key: ${errorText(cause)}`, { cause });
  }
  return tls;
}

const pemKinds = {
  certificate: /^(X509 |TRUSTED )?CERTIFICATE$/,
  'private key': /PRIVATE KEY$/,
};

/**
 * Checks a PEM value for common mistakes.
 *
 * @throws TypeError that describes the mistake
 */
function checkPem(name: string, value: string | Uint8Array, kind: keyof typeof pemKinds): void {
  const text = toBuffer(value).toString('latin1');
  const labels = [...text.matchAll(/-----BEGIN ([A-Z0-9 ]+)-----/g)].map(([, label = '']) => label);
  if (labels.length === 0 && text.replaceAll('\0', '').includes('-----BEGIN'))
    throw new TypeError(
      `${name} is encoded as UTF-16, as PowerShell does when it saves text: save it as UTF-8`,
    );
  if (labels.length === 0)
    throw new TypeError(`${name} is not a ${kind} in PEM format: it has no -----BEGIN line`);
  if (!labels.some((label) => pemKinds[kind].test(label)))
    throw new TypeError(`${name} is not a ${kind}: its PEM label is ${labels.join(', ')}`);
  if (text.includes('-----\\n'))
    throw new TypeError(`${name} contains literal \\n sequences: replace them with real line breaks`);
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
