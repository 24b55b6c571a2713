import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeEach, expect, it, onTestFinished } from 'vitest';
import { root, run } from '../project/program.js';
import { fromPyPi, hasPip, installTimeoutMs } from '../support/rig/packages.js';
import { manifest, patched, type StatefulSet } from './kubernetes.js';

const cwd = join(root, 'deploy/kubernetes');
const etcd = manifest('etcd.yaml', 'StatefulSet') as StatefulSet;
let env: Readonly<Record<string, string>>;

beforeEach(async (context) => {
  if (!hasPip()) context.skip('needs Python, with pip');
  // Both packages bundle their schemas.
  env = { PYTHONPATH: await fromPyPi('kubernetes-validate==1.37.0', 'check-jsonschema==0.40.0') };
}, installTimeoutMs);

function validate(file: string): Promise<string> {
  return run('python3', ['-m', 'kubernetes_validate', '--strict', file], { cwd, env });
}

/** Writes the StatefulSet to a file, with these fields added to its `spec`, and returns the path. */
function etcdWith(fields: object): string {
  const folder = mkdtempSync(join(tmpdir(), 'conclave-manifest-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const file = join(folder, 'etcd.yaml');
  writeFileSync(file, JSON.stringify({ ...etcd, spec: { ...etcd.spec, ...fields } }));
  return file;
}

it.each(readdirSync(cwd).filter((file) => file !== 'restore.yaml'))(
  '%s conforms to the Kubernetes schemas',
  async (file) => {
    // A kind without a schema only causes a warning, so check the output.
    expect(await validate(file)).toMatch(/^(INFO .* passed .*\n)+$/);
  },
);

it('the StatefulSet conforms to its schema when patched with restore.yaml', async () => {
  const { spec } = manifest('restore.yaml') as StatefulSet;
  const template = { ...etcd.spec.template, spec: patched(etcd.spec.template.spec, spec.template.spec) };
  expect(await validate(etcdWith({ ...spec, template }))).toContain('passed');
});

it('a misspelled field fails validation', async () => {
  await expect(validate(etcdWith({ replica: 3 }))).rejects.toThrow("'replica' was unexpected");
});

it('compose.yaml conforms to the Compose schema', async () => {
  const args = ['-m', 'check_jsonschema', '--builtin-schema', 'vendor.compose-spec', '../compose.yaml'];
  expect(await run('python3', args, { cwd, env })).toContain('validation done');
});
