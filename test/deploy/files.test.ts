import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';

import { releases } from '../../scripts/etcd-versions.js';
import { evaluateVersion } from '../../src/cli/commands/doctor/versions.js';
import { root } from '../project/program.js';

const folder = join(root, 'deploy');
const texts = readdirSync(folder, { recursive: true, encoding: 'utf8' })
  .filter((name) => /\.(yaml|md)$/.test(name))
  .map((name) => readFileSync(join(folder, name), 'utf8'));

it('all files in deploy/ specify the tested etcd version, for which the doctor reports no known bugs', () => {
  const versions = texts.flatMap((text) => text.match(/(?<=etcd:v|etcd )3(\.\d+){2}/g) ?? []);
  expect(versions).toHaveLength(5);
  expect(new Set(versions)).toEqual(new Set([releases['3.6']]));
  expect(evaluateVersion(releases['3.6'], true)).toMatchObject([{ verdict: 'ok' }]);
});
