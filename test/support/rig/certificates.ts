import { execFile } from 'node:child_process';
import { generateKeyPairSync, randomInt } from 'node:crypto';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';

const run = promisify(execFile);

/** A certificate and its key, as files (for etcd) and as strings (for the client). */
export interface Identity {
  readonly certFile: string;
  readonly keyFile: string;
  readonly cert: string;
  readonly key: string;
}

/** A temporary CA with a server certificate (127.0.0.1, localhost, etcd.test) and a client certificate. */
export class Certificates implements AsyncDisposable {
  readonly #directory: string;
  readonly authority: Identity;
  readonly server: Identity;
  /**
   * The client certificate. Its common name is `root`, so with auth and `--client-cert-auth` it authenticates
   * as that user.
   */
  readonly client: Identity;

  private constructor(directory: string, authority: Identity, server: Identity, client: Identity) {
    this.#directory = directory;
    this.authority = authority;
    this.server = server;
    this.client = client;
  }

  /** @param given the CA that signs the certificates @default a new CA */
  static async create(given?: Identity): Promise<Certificates> {
    const directory = await mkdtemp(join(tmpdir(), 'conclave-certificates-'));
    const authority = given ?? (await issue(directory, 'authority', '/CN=test authority'));
    const server = await issue(
      directory,
      'server',
      '/CN=etcd.test',
      authority,
      'IP:127.0.0.1,DNS:localhost,DNS:etcd.test',
    );
    const client = await issue(directory, 'client', '/CN=root', authority, 'DNS:client');
    return new Certificates(directory, authority, server, client);
  }

  /** Issues another client certificate with this common name, or without one if the name is empty. */
  async issue(name: string): Promise<Identity> {
    const subject = name === '' ? '/O=nobody' : `/CN=${name}`;
    return issue(this.#directory, `client-${name}`, subject, this.authority, 'DNS:client');
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await rm(this.#directory, { recursive: true, force: true });
  }
}

async function issue(
  directory: string,
  name: string,
  subject: string,
  authority?: Identity,
  names?: string,
): Promise<Identity> {
  const certFile = join(directory, `${name}.crt`);
  const keyFile = join(directory, `${name}.key`);
  const requestFile = join(directory, `${name}.csr`);
  const extensionsFile = join(directory, `${name}.ext`);
  const signedBy = authority
    ? ['-CA', authority.certFile, '-CAkey', authority.keyFile]
    : ['-signkey', keyFile];
  const extensions = [
    `basicConstraints=critical,CA:${authority ? 'FALSE' : 'TRUE'}`,
    ...(names === undefined ? [] : [`subjectAltName=${names}`]),
  ];
  const { privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  await writeFile(keyFile, privateKey.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 });
  await writeFile(extensionsFile, extensions.join('\n'));
  // `req -CA` would sign in one step, but it needs OpenSSL 3, and macOS ships LibreSSL.
  await run('openssl', ['req', '-new', '-key', keyFile, '-subj', subject, '-out', requestFile]);
  await run('openssl', [
    ...['x509', '-req', '-sha256', '-days', '2', '-set_serial', String(randomInt(1, 2 ** 47))],
    ...signedBy,
    ...['-in', requestFile, '-extfile', extensionsFile, '-out', certFile],
  ]);
  return {
    certFile,
    keyFile,
    cert: await readFile(certFile, 'utf8'),
    key: await readFile(keyFile, 'utf8'),
  };
}
