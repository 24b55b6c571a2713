import { execFileSync } from 'node:child_process';
import { X509Certificate } from 'node:crypto';
import { copyFileSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { expect, it, onTestFinished, vi } from 'vitest';
import { clientCertificateProblem } from '../../src/cli/certificates.js';
import { parseMetrics } from '../dashboard/ui/metrics-text.js';
import { Certificates, type Identity } from '../support/rig/certificates.js';
import { Cluster } from '../support/rig/cluster.js';
import { guardMs } from '../support/rig/timeouts.js';
import { conclave, ConclaveProgram } from './conclave-program.js';

const polling = { timeout: guardMs, interval: 200 };

/** Signs a certificate again, and returns its expiry in seconds. */
function renew({ certFile }: Identity, authority: Identity, days: number): number {
  const signer = certFile === authority.certFile ? ['-signkey'] : ['-CA', authority.certFile, '-CAkey'];
  const request = [
    '-req',
    '-in',
    certFile.replace(/crt$/, 'csr'),
    '-extfile',
    certFile.replace(/crt$/, 'ext'),
  ];
  const args = ['x509', '-sha256', '-days', `${days}`, '-set_serial', `${days}`, ...request];
  const pem = execFileSync('openssl', [...args, ...signer, authority.keyFile], { stdio: 'pipe' });
  writeFileSync(certFile, pem);
  return Date.parse(new X509Certificate(pem).validTo) / 1_000;
}

it('reports certificate expiry and a wiped etcd, and follows renewed files without a restart', async () => {
  await using certificates = await Certificates.create();
  await using unrelated = await Certificates.create();
  const { authority, server, client } = certificates;
  const expiry = {
    client: renew(client, authority, 10),
    server: renew(server, authority, 20),
    authority: renew(authority, authority, 30),
  };
  await using cluster = await Cluster.start({ certificates, clientCertificates: true });
  await cluster.etcdctl('put', 'a', '1');
  const [bundle, tokenFile] = [`${authority.certFile}.bundle`, `${authority.certFile}.token`];
  writeFileSync(bundle, unrelated.authority.cert + readFileSync(authority.certFile, 'utf8'));
  writeFileSync(tokenFile, 'a'.repeat(16));
  const args = [
    '--endpoints',
    cluster.endpoints.join(),
    '--ca',
    bundle,
    '--cert',
    client.certFile,
    '--key',
    client.keyFile,
  ];
  await using ui = new ConclaveProgram(['ui', '--port', '0', '--token-file', tokenFile, ...args]);
  {
    await using withoutTokenFile = new ConclaveProgram(['ui', '--port', '0', ...args]);
    await withoutTokenFile.printed('Ctrl-C');
    expect(withoutTokenFile.stdout, 'a client certificate is a login').toMatch(/#token=\w{48}/);
  }
  const { stdout } = await conclave(['doctor', ...args]);
  expect(stdout.match(/(?<=^ok +certificates .* expires in )\d+ d/gm)).toEqual(['9 d', '19 d', '29 d']);

  await ui.printed('Open ');
  const scrape = (token = readFileSync(tokenFile, 'utf8')): Promise<Response> =>
    fetch(`${/http:[^#]+/.exec(ui.stdout)![0]}metrics`, { headers: { authorization: `Bearer ${token}` } });
  const values = async (): Promise<unknown> =>
    Object.fromEntries(
      [...parseMetrics(await (await scrape()).text())].flatMap(([name, { samples }]) =>
        samples.map(({ labels, value }) => [labels['role'] ?? name, value]),
      ),
    );
  await expect
    .poll(values, polling)
    .toMatchObject({ ...expiry, conclave_up: 1, conclave_cluster_replacements_total: 0 });

  writeFileSync(tokenFile, 'b'.repeat(16));
  expect((await scrape('a'.repeat(16))).status).toBe(401);

  copyFileSync(unrelated.authority.certFile, bundle);
  await cluster.kill(0);
  const renewed = { client: renew(client, authority, 11), server: renew(server, authority, 21) };
  rmSync(cluster.directory(0), { recursive: true });
  await cluster.restart(0);
  // The server's new certificate cannot be verified, so it is not reported.
  await expect.poll(values, polling).toMatchObject({ ...expiry, client: renewed.client, conclave_up: 0 });

  copyFileSync(authority.certFile, bundle);
  await expect
    .poll(values, polling)
    .toMatchObject({ ...renewed, conclave_up: 1, conclave_cluster_replacements_total: 1 });
});

it('names an expired client certificate, which etcd only calls bad', async () => {
  await using certificates = await Certificates.create();
  const { authority, client } = certificates;
  await using cluster = await Cluster.start({ certificates, clientCertificates: true });
  const expiresAt = renew(client, authority, 0) * 1_000;
  await expect.poll(Date.now, polling).toBeGreaterThan(expiresAt + 1_000);
  const files = ['--ca', authority.certFile, '--cert', client.certFile, '--key', client.keyFile];
  for (const command of [['doctor'], ['lock', 'a', '--timeout', '0']]) {
    const { status, stderr } = await conclave([
      ...command,
      '--endpoints',
      cluster.endpoints.join(),
      ...files,
    ]);
    expect(stderr).toContain(`The client certificate expired at ${new Date(expiresAt).toISOString()}`);
    expect(status).toBe(77);
  }
});

it('does not blame an expired client certificate if etcd rejects the user', async () => {
  await using certificates = await Certificates.create();
  const { authority, client } = certificates;
  await using cluster = await Cluster.start({ certificates, rootPassword: 'secret' });
  const expiresAt = renew(client, authority, 0) * 1_000;
  await expect.poll(Date.now, polling).toBeGreaterThan(expiresAt);
  const files = ['--ca', authority.certFile, '--cert', client.certFile, '--key', client.keyFile];
  const { status, stderr } = await conclave(['ls', '--endpoints', cluster.endpoints.join(), ...files]);
  expect(stderr).not.toContain('expired');
  expect(status).toBe(77);
});

it('blames a client certificate only outside its validity', async () => {
  await using certificates = await Certificates.create();
  const tls = { cert: certificates.client.cert };
  expect(await clientCertificateProblem(tls)).toBeUndefined();
  onTestFinished(() => void vi.useRealTimers());
  vi.setSystemTime(0);
  expect(await clientCertificateProblem(tls)).toContain('is not valid until');
});

it('reads PEM files that are indented or quoted', async () => {
  await using certificates = await Certificates.create();
  const { authority, client } = certificates;
  await using cluster = await Cluster.start({ certificates, clientCertificates: true });
  writeFileSync(`${authority.certFile}.pasted`, authority.cert.replaceAll(/^/gm, '  '));
  writeFileSync(client.certFile, `"${client.cert.trim()}"`);
  const files = ['--ca', `${authority.certFile}.pasted`, '--key', client.keyFile];
  // `doctor` also uses the administration calls, which have their own connections.
  const { stdout } = await conclave(['doctor', '--endpoints', cluster.endpoints.join(), ...files], {
    CONCLAVE_CERT_FILE: client.certFile,
  });
  expect(stdout.match(/ certificates .* expires in /g)).toHaveLength(3);
});

it('does not print a key that was given instead of its path', async () => {
  const key = '-----BEGIN PRIVATE KEY-----\nsecret\n-----END PRIVATE KEY-----\n';
  const results = await Promise.all([
    conclave(['ls', '--endpoints=memory:', `--key=${key}`]),
    conclave(['ls', '--endpoints=memory:'], { CONCLAVE_KEY_FILE: `"${btoa(key)}"\n` }),
  ]);
  expect(results).toMatchObject(
    ['--key', 'CONCLAVE_KEY_FILE'].map((source) => ({
      status: 64,
      stderr: `conclave: ${source} must be the path of a PEM file, not its contents\n`,
    })),
  );
});
