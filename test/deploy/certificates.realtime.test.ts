import { createPrivateKey, X509Certificate } from 'node:crypto';
import { expect, it } from 'vitest';

import { Copy } from './copy.js';
import { documentedBlock } from './readme.js';

const generate = './certificates.sh shop';
const renew = documentedBlock('commands: renew certificates');
const checksums = 'find . -type f -exec cksum {} + | sort';

/** Returns commands that put a wrapper around `openssl`, which first runs `line`. */
function beforeOpenssl(line: string): string {
  return `mkdir bin
    printf '#!/bin/sh\\n%s\\nexec "%s" "$@"\\n' '${line}' "$(command -v openssl)" > bin/openssl
    chmod +x bin/openssl`;
}

it('a renewal replaces each certificate, and keeps its names and the CA', async () => {
  using copy = Copy.create();
  const certificate = (name: string): X509Certificate =>
    new X509Certificate(copy.read(`certificates/${name}.crt`));
  await copy.run(generate);
  const authority = certificate('ca');
  const before = ['member', 'client', 'backup'].map((name) => [name, certificate(name)] as const);

  await copy.run(renew);

  expect(certificate('ca').fingerprint256).toBe(authority.fingerprint256);
  expect(certificate('member').subjectAltName).toContain('etcd-0.etcd.shop.svc');
  for (const [name, old] of before) {
    const renewed = certificate(name);
    expect(renewed.serialNumber).not.toBe(old.serialNumber);
    expect([renewed.subject, renewed.subjectAltName]).toEqual([old.subject, old.subjectAltName]);
    expect(renewed.verify(authority.publicKey)).toBe(true);
    expect(renewed.checkPrivateKey(createPrivateKey(copy.read(`certificates/${name}.key`)))).toBe(true);
  }
});

it('a renewal keeps the permissions of each file, and the inode that a container may have mounted', async () => {
  using copy = Copy.create();
  const list = "ls -il certificates/* | awk '{ print $1, $2 }'";
  const before = await copy.run(generate, 'chmod 640 certificates/client.*', list);
  expect(await copy.run(renew, list)).toBe(before);
});

it.each([
  ['ca.key is missing', 'rm ca.key', generate, 'ca.key is missing'],
  ['ca.crt is missing', 'rm certificates/ca.crt', generate, 'ca.crt is missing'],
  ['both are missing', 'rm ca.key certificates/ca.crt', generate, 'ca.key is missing'],
  ['it renews in a fresh checkout', 'rm -r ca.key certificates', renew, 'ca.key is missing'],
  ['ca.key is another key', 'cp certificates/client.key ca.key', generate, 'does not belong'],
  ['the CA has expired', beforeOpenssl('case "$*" in *-checkend*) exit 1; esac'), generate, 'Replace the CA'],
  ['openssl fails halfway', beforeOpenssl('case "$*" in *client.crt*) exit 7; esac'), generate, 'status 7'],
  ['an option is unknown', '', './certificates.sh --help', 'Usage'],
  ['the option comes last', '', `${generate} --renew`, 'Usage'],
])('the script fails and changes nothing if %s', async (_, change, command, message) => {
  using copy = Copy.create();
  const before = await copy.run(generate, change, checksums);

  await expect(copy.run('PATH=$PWD/bin:$PATH', command)).rejects.toThrow(message);

  expect(await copy.run(checksums)).toBe(before);
});

it('a renewal warns if the CA expires before the new certificates', async () => {
  using copy = Copy.create();
  expect(await copy.run('exec 2>&1', generate, renew)).not.toContain('warning');
  await copy.run('openssl req -new -x509 -days 100 -key ca.key -subj /CN=old -out certificates/ca.crt');
  expect(await copy.run('exec 2>&1', renew)).toContain('warning');
});

it('while the CA is being replaced, the old and the new certificates are both trusted', async () => {
  using copy = Copy.create();
  await copy.run(generate, 'cp -R certificates old', 'mkdir next', 'cd next', '../certificates.sh');
  await copy.run('cat next/certificates/ca.crt old/ca.crt > certificates/ca.crt', 'cp next/ca.key .', renew);

  await copy.run('openssl verify -CAfile certificates/ca.crt old/member.crt certificates/member.crt');
  await copy.run('openssl verify -CAfile next/certificates/ca.crt certificates/member.crt');
});

// etcd rejects SHA-1 signatures.
it('the script does not rely on the default digest of openssl', async () => {
  using copy = Copy.create();
  await copy.run(beforeOpenssl('echo "$*" >> calls'), 'PATH=$PWD/bin:$PATH', generate);
  const signing = copy.read('calls').match(/^(req|x509 -req) .*/gm) ?? [];
  expect(signing).not.toHaveLength(0);
  for (const call of signing) expect(call).toContain('-sha256');
});

it('the script adds its secrets to .gitignore once, and keeps other entries', async () => {
  using copy = Copy.create();
  await copy.run('printf mine > .gitignore', generate, generate);
  expect(copy.read('.gitignore')).toBe('mine\nca.key\ncertificates\nsnapshots\ntoken\n');
});

it("the command for cert-manager leaves only the names of cert-manager's files in the manifests", async () => {
  using copy = Copy.create();
  const manifests = await copy.run(documentedBlock('commands: cert-manager'), 'cat kubernetes/*');
  expect(new Set(manifests.match(/(?<=\/certificates\/)[\w.]+/g))).toEqual(
    new Set(['ca.crt', 'tls.crt', 'tls.key']),
  );
});
