import { readdirSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { probes } from '../../../src/base/probes.js';
import { probesOf } from './probes.js';

const src = new URL('../../../src/', import.meta.url);

it('the list of probes matches the probes in the source code', () => {
  const files = readdirSync(src, { recursive: true, encoding: 'utf8' }).filter((file) =>
    file.endsWith('.ts'),
  );
  const passed = files.flatMap((file) =>
    [
      ...readFileSync(new URL(file, src), 'utf8').matchAll(/\.probe\(([^)]*')\)|\bprobes: \[([^\]]*)\]/g),
    ].flatMap(([, name = '', names = '']) =>
      [...(name + names).matchAll(/'([^']+)'/g)].map(([, each]) => each),
    ),
  );
  expect(new Set(passed)).toEqual(new Set(probes));
});

it('faults target only the probes that a workload can reach', () => {
  expect(probesOf('mutex').filter((probe) => /^(queue|barrier)/.test(probe))).toEqual([]);
  expect(probesOf('retry-queue')).toContain('queue.claim');
  expect(probesOf('double-barrier')).toContain('barrier.propose');
});
