import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { root } from '../project/program.js';
import { invariantContract } from './invariant.contract.js';

invariantContract();

it('the published bundle cannot install a check, and calls it only optionally', () => {
  const dist = join(root, 'dist');
  const lines = readdirSync(dist, { recursive: true, encoding: 'utf8' })
    .filter((file) => /\.[cm]?js$/.test(file))
    .flatMap((file) => readFileSync(join(dist, file), 'utf8').split('\n'));

  const otherUses = lines.filter((line) => /\binvariant\b(?!\?\.\(|\.js)/.test(line));

  expect(otherUses).toEqual(['let invariant;']);
});
