import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import type { DetailedPeerCertificate, TLSSocket } from 'node:tls';
import type { ConnectOptions } from '../index.js';
import { usesTls } from '../transport/etcd/address.js';
import { dial, throughProxy } from '../transport/etcd/dial.js';
import { certificatesIn } from '../transport/etcd/pem.js';
import type { TlsOptions } from '../transport/etcd/tls.js';

/** A certificate that connections to etcd depend on. Times are in milliseconds since the epoch. */
export interface Certificate {
  readonly role: 'client' | 'server' | 'authority';
  /** The endpoint of a server. */
  readonly endpoint?: string;
  readonly subject: string;
  readonly issuedAt: number;
  readonly expiresAt: number;
}

const handshakeTimeoutMs = 3_000;

/**
 * Returns a function that lists the client's certificate, each endpoint's certificate, and the first to expire
 * of the CAs that signed them. Other CAs in a bundle are ignored.
 *
 * Each call opens new connections, because an open one does not show a renewal. They are verified like any
 * other, so an expired certificate cannot be read. An endpoint that fails keeps its last certificate.
 */
export function certificateReader(
  endpoints: readonly string[],
  option: ConnectOptions['tls'] = {},
): () => Promise<readonly Certificate[]> {
  const chains = new Map<string, readonly X509Certificate[]>();
  return async () => {
    const tls = await currentTls(option);
    await Promise.allSettled(
      endpoints
        .filter(usesTls)
        .map(async (endpoint) => chains.set(endpoint, await serverChain(endpoint, tls))),
    );
    const [client, ...issuers] = clientChain(tls);
    const found = client ? [describe('client', client)] : [];
    for (const endpoint of endpoints) {
      const [server, ...others] = chains.get(endpoint) ?? [];
      if (server) found.push({ ...describe('server', server), endpoint });
      issuers.push(...others);
    }
    const [authority] = issuers.sort(byExpiry);
    return authority ? [...found, describe('authority', authority)] : found;
  };
}

/** Reports a client certificate that has expired or is not valid yet. etcd only responds with "bad certificate". */
export async function clientCertificateProblem(
  option: ConnectOptions['tls'] = {},
): Promise<string | undefined> {
  const [certificate] = certificatesIn((await currentTls(option)).cert);
  if (!certificate) return undefined;
  const { issuedAt, expiresAt } = describe('client', certificate);
  if (Date.now() >= expiresAt)
    return `the client certificate expired at ${new Date(expiresAt).toISOString()}. Renew it`;
  if (Date.now() >= issuedAt) return undefined;
  return `the client certificate is not valid until ${new Date(issuedAt).toISOString()}. Check the clocks`;
}

export async function currentTls(option: NonNullable<ConnectOptions['tls']>): Promise<TlsOptions> {
  return typeof option === 'function' ? option() : option;
}

async function serverChain(endpoint: string, tls: TlsOptions): Promise<readonly X509Certificate[]> {
  const signal = AbortSignal.timeout(handshakeTimeoutMs);
  const proxied = await throughProxy(endpoint, signal);
  const connection = { serverName: undefined };
  const socket = dial(endpoint, { tls, connection, signal, ...(proxied && { proxied }) }) as TLSSocket;
  socket.on('error', () => socket.destroy());
  await once(socket, 'secureConnect', { signal });
  const chain = new Set<Partial<DetailedPeerCertificate>>([socket.getPeerCertificate(true)]);
  for (const { issuerCertificate } of chain) if (issuerCertificate) chain.add(issuerCertificate);
  socket.end().resume().unref(); // etcd logs a warning if the connection is reset instead
  return [...chain].flatMap(({ raw }) => (raw ? [new X509Certificate(raw)] : []));
}

function clientChain({ cert, ca }: TlsOptions): readonly X509Certificate[] {
  const chain = certificatesIn(cert);
  const roots = certificatesIn(ca).filter((each) => chain.at(-1)?.verify(each.publicKey));
  return [...chain, ...roots.sort(byExpiry).slice(-1)]; // a CA may have been renewed with the same key
}

function byExpiry(a: X509Certificate, b: X509Certificate): number {
  return Date.parse(a.validTo) - Date.parse(b.validTo);
}

function describe(role: Certificate['role'], certificate: X509Certificate): Certificate {
  const subject = (certificate.subject as string | undefined) ?? ''; // Node omits an empty subject
  return {
    role,
    subject: subject.replaceAll('\n', ', '),
    issuedAt: Date.parse(certificate.validFrom),
    expiresAt: Date.parse(certificate.validTo),
  };
}
