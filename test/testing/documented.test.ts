import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { probes } from '../../src/base/probes.js';

it('the reference lists exactly the probe points that exist', () => {
  const text = readFileSync(new URL('../../docs/reference/testing.md', import.meta.url), 'utf8');
  const [, table = ''] = /<!-- id: probes -->\s+\|.*\n\|.*\n((?:\|.*\n)+)/m.exec(text) ?? [];
  const points = table.split('\n').map((row) => row.split('|')[1] ?? '');
  const names = points.flatMap((cell) => [...cell.matchAll(/`([^`]+)`/g)].map(([, name]) => name));
  expect(names.sort()).toEqual([...probes].sort());
});
