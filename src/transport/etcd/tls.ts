import { createSecureContext } from 'node:tls';

import { checkDefinedOptions } from '../../base/wait.js';
import { warnOnce } from '../../base/warnings.js';
import { certificatesIn, keyProblem, type PemKind, pemProblem, tidyPem } from './pem.js';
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
type Identity = Readonly<Record<'cert' | 'key', string>>;

/** The CA certificates that have parsed. Every connection attempt checks them, and a system's bundle takes 40 ms. */
const readableBlocks = new Set<string>();

/**
 * @param nameOf returns what to call an option in a message
 * @returns the options with their PEM in a form that OpenSSL reads completely
 * @throws TypeError for an unknown option, an invalid certificate or key, or if only one of `cert` and `key` is set
 */
export function checkedTls(tls: TlsOptions, nameOf: NameOf = (option) => `tls.${option}`): TlsOptions {
  checkDefinedOptions(tls, knownOptions, 'connect: tls');
  const { ca, cert, key, serverName } = tls;
  if ((cert === undefined) !== (key === undefined))
    throw new TypeError(`${nameOf('cert')} and ${nameOf('key')} must be specified together`);
  const server = { serverName, ca: ca === undefined ? undefined : checkedAuthorities(nameOf('ca'), ca) };
  if (cert === undefined || key === undefined) return server;
  const client = {
    cert: checkedPem(nameOf('cert'), cert, 'certificate'),
    key: checkedPem(nameOf('key'), key, 'private key'),
  };
  return { ...server, ...checkedIdentity(client, nameOf) };
}

/** Omits damaged certificates, because Node stops reading at the first one and then blames the server. */
function checkedAuthorities(name: string, value: string | Uint8Array): string {
  const blocks = tidyPem(checkedPem(name, value, 'certificate'))
    .split(/^(?=-----BEGIN )/m)
    .filter((block) => /^-----BEGIN (X509 |TRUSTED )?CERTIFICATE-----/.test(block));
  for (const block of blocks)
    if (!readableBlocks.has(block) && certificatesIn(block).length > 0) readableBlocks.add(block);
  const readable = blocks.filter((block) => readableBlocks.has(block));
  if (readable.length === 0)
    throw new TypeError(`${name} has no readable certificate: copy it again from the original PEM file`);
  for (const [index, block] of blocks.entries())
    if (!readableBlocks.has(block))
      warnOnce(
        `${name}: certificate ${index + 1} of ${blocks.length} is damaged and is ignored. Replace or remove it`,
      );
  return readable.join('');
}

function checkedPem(name: string, value: string | Uint8Array, kind: PemKind): string {
  if (typeof value !== 'string' && !ArrayBuffer.isView(value))
    throw new TypeError(
      `${name} must be a string or a Buffer in PEM format. Join several certificates into one`,
    );
  const bytes = toBuffer(value);
  const problem = pemProblem(bytes, kind);
  if (problem !== undefined) throw new TypeError(`${name} ${problem}`);
  return bytes.toString();
}

/** Tidying also revives an old block that is indented, so a key that loads as given decides the identity. */
function checkedIdentity(given: Identity, nameOf: NameOf): Identity {
  const tidied = { cert: tidyPem(given.cert), key: tidyPem(given.key) };
  const isKeyPlain = /^-----BEGIN .*KEY-----\r?\n\S/m.test(given.key); // Deno loads anything
  let cause: unknown;
  for (const each of [...(isKeyPlain ? [{ ...tidied, key: given.key }, given] : []), tidied]) {
    cause = loadError(each);
    if (cause === undefined) return each;
  }
  if (loadError({ cert: tidied.cert }) !== undefined) throw damaged(nameOf('cert'), cause);
  const problem = /values.mismatch/i.test(connectionErrorText(cause))
    ? `does not belong to the first certificate in ${nameOf('cert')}`
    : keyProblem(tidied.key);
  throw problem === undefined
    ? damaged(nameOf('key'), cause)
    : new TypeError(`${nameOf('key')} ${problem}`, { cause });
}

function loadError(identity: Partial<Identity>): unknown {
  try {
    createSecureContext(identity);
    return undefined;
  } catch (error) {
    return error;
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
