// Describes what is wrong with a certificate or key. OpenSSL's own errors name neither the file nor the fix.

import { X509Certificate } from 'node:crypto';

export type PemKind = 'certificate' | 'private key';

const labelsOfKind: Readonly<Record<PemKind, RegExp>> = {
  certificate: /^(X509 |TRUSTED )?CERTIFICATE$/,
  'private key': /PRIVATE KEY$/,
};

/** @returns the rest of a sentence about the value, or `undefined` if it looks like PEM of this kind */
export function pemProblem(bytes: Uint8Array, kind: PemKind): string | undefined {
  const text = latin1(bytes);
  const labels = [...text.matchAll(/-----BEGIN ([A-Z0-9 ]+)-----/g)].map(([, label = '']) => label);
  if (labels.length === 0) return binaryProblem(bytes, kind) ?? textProblem(text, kind);
  if (!labels.some((label) => labelsOfKind[kind].test(label)))
    return `is not a ${kind}: its PEM label is ${labels.join(', ')}`;
  if (text.includes('-----\\n')) return 'contains literal \\n sequences: replace them with real line breaks';
  if (!text.includes('-----END')) return 'is truncated: it has no -----END line';
  if (!text.trim().includes('\n')) return 'has lost its line breaks: PEM cannot be written on one line';
  return undefined;
}

/**
 * Removes indentation, blank lines and surrounding quotes, and separates blocks that share a line. OpenSSL
 * silently skips an indented block. A block that is commented out stays so.
 */
export function tidyPem(text: string): string {
  return text.replaceAll(/(-----END [A-Z0-9 ]+-----)(?=.)/g, '$1\n').replaceAll(/(?<=^|\n)[\s"'`]+/g, '');
}

/** Parses the certificates of a PEM text, and skips comments, keys and damaged blocks. */
export function certificatesIn(pem: string | Uint8Array = ''): readonly X509Certificate[] {
  const text = typeof pem === 'string' ? pem : latin1(pem);
  return text.split(/(?=-----BEGIN )/).flatMap((block) => {
    try {
      return [new X509Certificate(block)];
    } catch {
      return [];
    }
  });
}

/** Returns whether a value contains PEM, even in base64. It may be a private key, so it must not be printed. */
export function containsPem(value: string): boolean {
  return /-----BEGIN |LS0tLS1CRUdJT/.test(value);
}

/** Recognizes the binary formats, which start with an ASN.1 sequence. */
export function binaryProblem(bytes: Uint8Array, kind: PemKind): string | undefined {
  const text = latin1(bytes);
  if (bytes[0] !== 0x30 || !bytes.includes(0x02) || text.includes('-----BEGIN')) return undefined;
  if (text.slice(2, 8).includes('\x02\x01\x03')) {
    const only = kind === 'certificate' ? '-nokeys' : '-nocerts -nodes';
    return `is a PKCS #12 (.p12, .pfx) file, not PEM: extract the ${kind} with openssl pkcs12 ${only} -in FILE`;
  }
  const tool = kind === 'certificate' ? 'x509' : 'pkey';
  return `is in DER format, not PEM: convert it with openssl ${tool} -inform der -in FILE`;
}

/** Explains why a key that looks like PEM could not be loaded. */
export function keyProblem(text: string): string | undefined {
  if (/BEGIN ENCRYPTED PRIVATE KEY|Proc-Type: 4,ENCRYPTED/.test(text))
    return 'is encrypted, and passphrases are not supported: decrypt it with openssl pkey -in FILE';
  if (text.includes('BEGIN OPENSSH')) return 'is an SSH key: use the key of the client certificate';
  return undefined;
}

function textProblem(text: string, kind: PemKind): string {
  if (text.trim() === '') return `is empty: expected a ${kind} in PEM format`;
  if (text.replaceAll('\0', '').includes('-----BEGIN'))
    return 'is encoded as UTF-16, as PowerShell does when it saves text: save it as UTF-8';
  if (text.startsWith('LS0tLS1CRUdJT'))
    return 'is base64-encoded PEM, as in a Kubernetes secret: decode it first';
  if (/^\.{0,2}\/.*$|^.*\.(pem|crt|cer|key)$/.test(text))
    return 'looks like a file path: pass the contents of the file instead';
  return `is not a ${kind} in PEM format: it has no -----BEGIN line`;
}

function latin1(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('latin1');
}
