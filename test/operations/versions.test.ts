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
  const testedWith = new Map(rows.map(([subject, , tested]) => [subject, tested]));
  for (const [series, release] of Object.entries(releases))
    expect(testedWith.get(`etcd ${series}`)).toBe(release);
  const oldest = new Map(rows.map(([subject, version]) => [subject, version]));
  const { engines } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
    readonly engines: { readonly node: string };
  };
  expect(`>=${oldest.get('Node') ?? ''}`).toBe(engines.node);
});

// versions.md: versions
it('the doctor reports the same bugs as docs/operations/versions.md, and none that a recommended version could avoid', () => {
  const bugs = documentedTable('etcd-bug-table')
    .filter((row) => idOf(row) !== 'watch-progress') // does not affect the primitives
    .map(([subject = '', fixedIn = '']) => ({
      since: Number(/\b3\.4\.(\d+)/.exec(subject)?.[1] ?? 0),
      fixedIn: new Map(fixedIn.split(', ').map((version) => splitVersion(version))),
    }));
  expect(bugs.length).toBeGreaterThan(5);
  for (const series of ['3.4', ...Object.keys(releases)]) {
    for (let patch = 0; patch < 50; patch++) {
      const documented = bugs.filter(
        ({ since, fixedIn }) => patch < (fixedIn.get(series) ?? 0) && (series !== '3.4' || patch >= since),
      );
      const found = evaluateVersion(`${series}.${patch}`, false).filter(({ verdict }) => verdict !== 'ok');
      expect({ version: `${series}.${patch}`, bugs: found.length }).toEqual({
        version: `${series}.${patch}`,
        bugs: documented.length,
      });
    }
  }
  for (const [subject, , , recommended = ''] of documentedTable('version-table').slice(1, -1)) {
    const [version = ''] = /\d+\.\d+\.\d+/.exec(recommended) ?? [];
    const remaining =
      subject === 'etcd 3.7'
        ? { verdict: 'ok' }
        : { verdict: 'warning', advice: 'upgrade to 3.7.0 or newer' };
    expect([subject, evaluateVersion(version, true)]).toMatchObject([subject, [remaining]]);
  }
});

/** Splits a version such as `3.4.36` into its release line and patch number. */
function splitVersion(version: string): [line: string, patch: number] {
  if (/^never in /i.test(version)) return [version.slice('never in '.length), Infinity];
  const [major, minor, patch] = version.split('.');
  return [`${major}.${minor}`, Number(patch)];
}
