import { spawnSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, it } from 'vitest';
import { parseAllDocuments } from 'yaml';

import { Copy } from './copy.js';
import { documentedBlock } from './readme.js';
import { manifest, type StatefulSet } from './kubernetes.js';

beforeEach((context) => {
  if (spawnSync('kubectl', ['version', '--client']).status !== 0) context.skip('needs kubectl');
});

/** Runs only the commands that need no cluster. The StatefulSet is kept in a file. */
const offline = `
  export KUBECONFIG=/dev/null
  kubectl() {
    case "$*" in
      'create secret '*--dry-run=client*) command kubectl "$@" ;;
      'apply -f -') echo ---; cat ;;
      'patch statefulset etcd '*) command kubectl patch --local -f set.json -o json "\${@:4}" | tee next; mv next set.json ;;
    esac
  }`;

it('the README creates a Secret for each certificate, and none contains the key of the CA', async () => {
  using copy = Copy.create();
  const secrets = parseAllDocuments(await copy.run(offline, documentedBlock('commands: start'))).map(
    (secret) => secret.toJS() as { metadata: { name: string }; data: object },
  );

  expect(secrets.map(({ metadata, data }) => [metadata.name, new Set(Object.keys(data))])).toEqual(
    ['member', 'client', 'backup'].map((name) => [
      `etcd-${name}`,
      new Set(['ca.crt', `${name}.crt`, `${name}.key`]),
    ]),
  );
});

it('every restore removes its init container and its volume from the StatefulSet', async () => {
  using copy = Copy.create();
  const original = manifest('etcd.yaml', 'StatefulSet') as StatefulSet;
  writeFileSync(join(copy.folder, 'kubernetes/set.json'), JSON.stringify(original));

  for (const snapshot of ['first.db', 'second.db']) {
    const restore = ['cd kubernetes', `SNAPSHOT=${snapshot} BUMP=1`, documentedBlock('commands: restore')];
    expect(await copy.run(offline, ...restore)).toContain(`/snapshots/${snapshot}`);

    const { spec } = (JSON.parse(copy.read('kubernetes/set.json')) as StatefulSet).spec.template;
    expect({ initContainers: [], ...spec }).toEqual({ initContainers: [], ...original.spec.template.spec });
  }
});
