import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { parseAllDocuments } from 'yaml';

import { releases } from '../../scripts/etcd-versions.js';
import { evaluateVersion } from '../../src/cli/commands/doctor/versions.js';
import { documentedTable } from '../operations/document.js';
import { root } from '../project/program.js';
import { services } from './compose.js';
import { deployedSeries } from './deployed-series.js';
import { manifest, type StatefulSet } from './kubernetes.js';

const folder = join(root, 'deploy');
const texts = readdirSync(folder, { recursive: true, encoding: 'utf8' })
  .filter((name) => /\.(yaml|md)$/.test(name))
  .map((name) => readFileSync(join(folder, name), 'utf8'));

it('all files in deploy/ specify the tested etcd version, for which the doctor reports no known bugs', () => {
  const versions = texts.flatMap((text) => text.match(/(?<=etcd:v|etcd )3(\.\d+){2}/g) ?? []);
  expect(new Set(versions)).toEqual(new Set([releases[deployedSeries]]));
  expect(evaluateVersion(releases[deployedSeries], true)).toMatchObject([{ verdict: 'ok' }]);
});

const { replicas, template } = (manifest('etcd.yaml', 'StatefulSet') as StatefulSet).spec;

it('no node runs two members, even if there are fewer nodes than members', () => {
  const perNode = { topologyKey: 'kubernetes.io/hostname', maxSkew: 1, whenUnsatisfiable: 'DoNotSchedule' };
  expect(template.spec).toMatchObject({
    topologySpreadConstraints: [{ ...perNode, minDomains: replicas }, {}],
  });
});

it('every member runs the corruption checks that the manual recommends', () => {
  const [, cell = ''] = documentedTable('corruption-check-table').find(([name]) =>
    name?.includes(deployedSeries),
  )!;
  const flag = cell.replaceAll('`', '');
  expect(template.spec.containers[0]?.command).toContain(flag);
  for (const { environment } of Object.values(services))
    expect(`--feature-gates=${environment['ETCD_FEATURE_GATES']}`).toBe(flag);
});

it('every member serves HTTP on a separate port', () => {
  expect(template.spec.containers[0]?.command.join(' ')).toContain('--listen-client-http-urls=');
  for (const { environment } of Object.values(services))
    expect(environment).toHaveProperty('ETCD_LISTEN_CLIENT_HTTP_URLS');
});

it("the Prometheus Operator keeps the namespace label of Conclave's metrics", () => {
  const [monitor] = parseAllDocuments(readFileSync(join(folder, 'monitoring/operator.yaml'), 'utf8'));
  expect(monitor?.toJS()).toMatchObject({ spec: { endpoints: [{ honorLabels: true }] } });
});
