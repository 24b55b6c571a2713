// Each Go release, and so each etcd version, has its own TLS alerts for a bad client certificate.
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { connect, type TlsOptions } from '../../src/index.js';
import { conclave } from '../cli/conclave-program.js';
import { Certificates } from '../support/rig/certificates.js';
import { Cluster } from '../support/rig/cluster.js';
import { etcdVersions, lacks, nameOf, selectVersions, skipWithout } from '../support/rig/etcd-version.js';
import { reservePorts } from '../support/rig/ports.js';

const [ours, theirs] = await Promise.all([Certificates.create(), Certificates.create()]);
afterAll(() => Promise.all([ours, theirs].map((each) => each[Symbol.asyncDispose]())));

const folder = dirname(ours.client.certFile);
const { key } = ours.client;

function openssl(line: string): string {
  return execFileSync('openssl', line.split(' '), { cwd: folder, stdio: 'pipe', encoding: 'utf8' });
}

const settings =
  'database=index\nserial=serial\ncrlnumber=serial\nnew_certs_dir=.\ndefault_md=sha256\npolicy=policy';
const ca = 'ca -batch -config ca.cnf -name test -cert authority.crt -keyfile authority.key';

/** Signs the client's key again. Before OpenSSL 3.4, only `openssl ca` can set the start date. */
function reissued(flags: string, extension = ''): { cert: string; key: string } {
  const leaf = `subjectAltName=DNS:client\n${extension}`;
  writeFileSync(join(folder, 'ca.cnf'), `[test]\n${settings}\n[policy]\nCN=supplied\n[leaf]\n${leaf}`);
  writeFileSync(join(folder, 'index'), '');
  return { cert: openssl(`${ca} -notext -create_serial -extensions leaf -in client.csr ${flags}`), key };
}

const rejected: Readonly<Record<string, TlsOptions>> = {
  missing: {},
  'from another CA': { cert: theirs.client.cert, key: theirs.client.key },
  'self-signed': { cert: openssl('req -new -x509 -key client.key -subj /CN=root'), key },
  expired: reissued('-startdate 20200101000000Z -enddate 20200102000000Z'),
  'not valid yet': reissued('-startdate 20900101000000Z -enddate 20900102000000Z'),
  'for servers only': reissued('-days 2', 'extendedKeyUsage=serverAuth'),
  'restricted by an unknown extension': reissued('-days 2', '1.2.3.4=critical,ASN1:NULL'),
};

const revoked = reissued('-days 2');
writeFileSync(join(folder, 'revoked.crt'), revoked.cert);
openssl(`${ca} -revoke revoked.crt`);
openssl(`${ca} -gencrl -crldays 2 -out crl.pem`);
openssl('crl -in crl.pem -outform der -out crl.der');

describe.each(selectVersions(etcdVersions).map((version) => [nameOf(version), version] as const))(
  '%s',
  (_, version) => {
    const options = { version, certificates: ours, clientCertificates: true };
    let cluster: Cluster;

    beforeEach(skipWithout(version));
    beforeAll(async () => {
      if (lacks(version)) return undefined;
      cluster = await Cluster.start({ ...options, flags: [`--client-crl-file=${join(folder, 'crl.der')}`] });
      return () => cluster.dispose();
    });

    const connectWith = (
      tls: TlsOptions,
      connectTimeoutMs = Infinity,
      { endpoints } = cluster,
    ): Promise<unknown> => connect({ endpoints, tls: { ca: ours.authority.cert, ...tls }, connectTimeoutMs });

    it.each(Object.entries(rejected))('a client certificate that is %s is an AuthError', async (__, tls) => {
      await expect(connectWith(tls)).rejects.toMatchObject({
        code: 'AUTH',
        message: expect.stringMatching(/certificate not accepted .* alert .*tls\.cert/) as string,
      });
    });

    it('the key of another certificate is a TypeError', async () => {
      await expect(connectWith({ cert: theirs.client.cert, key })).rejects.toThrow(
        new TypeError('tls.key does not belong to the first certificate in tls.cert', {
          cause: expect.anything(),
        }),
      );
    });

    it('the CLI exits with 77 for a certificate from another CA', async () => {
      const files = [
        '--ca',
        ours.authority.certFile,
        '--cert',
        theirs.client.certFile,
        '--key',
        theirs.client.keyFile,
      ];
      expect(await conclave(['ls', '--endpoints', cluster.endpoints.join(), ...files])).toMatchObject({
        status: 77,
      });
    });

    // etcd closes the connection without an alert, as does a proxy that has no backend.
    it('a revoked certificate is named as a possible cause', async () => {
      await expect
        .poll(() => connectWith(revoked, 300).catch(String))
        .toBe(
          `UnavailableError: cannot connect to ${cluster.endpoints.join()}: connection failed: the server closed the connection after the TLS handshake. Check that the client certificate is valid and not revoked. Is etcd running there?`,
        );
    });

    if (version !== 'installed')
      it('over TLS 1.2, a missing certificate is named as a possible cause', async () => {
        await using older = await Cluster.start({ ...options, flags: ['--tls-max-version=TLS1.2'] });
        await expect
          .poll(() => connectWith({}, 300, older).catch(String))
          .toMatch(
            /alert handshake failure\. The server rejected the TLS handshake\. Check which client certificate, TLS version and ciphers it requires\.$/,
          );
      });
  },
);

it('does not blame etcd for an invalid result of the tls function', async () => {
  const endpoint = `https://127.0.0.1:${(await reservePorts(1)).join()}`;
  const tls = (): TlsOptions => ({ ca: ours.authority.certFile });
  await expect(connect({ endpoints: endpoint, tls, connectTimeoutMs: 300 })).rejects.toMatchObject({
    message: `cannot connect to ${endpoint}: failed to read the tls option: tls.ca looks like a file path: pass the contents of the file instead.`,
  });
});
