import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { releases } from '../../scripts/etcd-versions.js';
import { evaluateVersion } from '../../src/cli/commands/doctor/versions.js';
import { root } from '../project/program.js';
import { idOf } from '../project/tables.js';
import { documentedTable } from './document.js';

// versions.md: versions
it('the versions documented as tested are the versions that the tests use', () => {
  const rows = documentedTable('version-table');
  const testedWith = new Map(rows.map(([what, , tested]) => [what, tested]));
  for (const [line, release] of Object.entries(releases))
    expect(testedWith.get(`etcd ${line}`)).toBe(release);
  const oldest = new Map(rows.map(([what, version]) => [what, version]));
  const { engines } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
    readonly engines: { readonly node: string };
  };
  expect(`>=${oldest.get('Node') ?? ''}`).toBe(engines.node);
});

// versions.md: versions
it('the doctor reports the same bugs as docs/operations/versions.md, and none for the recommended versions', () => {
  const bugs = documentedTable('etcd-bug-table')
    .filter((row) => idOf(row) !== 'watch-progress') // does not affect the primitives
    .map(([what = '', mended = '']) => ({
      since: Number(/\b3\.4\.(\d+)/.exec(what)?.[1] ?? 0),
      mended: new Map(mended.split(', ').map((version) => splitVersion(version))),
    }));
  expect(bugs.length).toBeGreaterThan(5);
  for (const line of ['3.4', ...Object.keys(releases)]) {
    for (let patch = 0; patch < 50; patch++) {
      const documented = bugs.filter(
        ({ since, mended }) => patch < (mended.get(line) ?? 0) && (line !== '3.4' || patch >= since),
      );
      const found = evaluateVersion(`${line}.${patch}`, false).filter(({ verdict }) => verdict !== 'ok');
      expect({ version: `${line}.${patch}`, bugs: found.length }).toEqual({
        version: `${line}.${patch}`,
        bugs: documented.length,
      });
    }
  }
  for (const [what, , , recommended = ''] of documentedTable('version-table').slice(1, -1)) {
    const verdicts = evaluateVersion(recommended, true).map(({ verdict }) => verdict);
    expect([what, verdicts]).toEqual([what, ['ok']]);
  }
});

/** Splits a version such as `3.4.36` into its release line and patch number. */
function splitVersion(version: string): [line: string, patch: number] {
  if (version.startsWith('Never in ')) return [version.slice('Never in '.length), Infinity];
  const [major, minor, patch] = version.split('.');
  return [`${major}.${minor}`, Number(patch)];
}
