import { readdirSync, readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { checkNemeses } from './run.js';

const scenarios = new URL('scenarios/', import.meta.url);

it('every fault that a scenario refers to exists', () => {
  const lists = readdirSync(scenarios).flatMap((file) => {
    const text = readFileSync(new URL(file, scenarios), 'utf8');
    return [...text.matchAll(/(?:nemeses|throughout|const deaths|const crashes)[^[\n]*\[([^\]]*)\]/g)].map(
      ([, list = '']) => list,
    );
  });
  const names = lists.flatMap((list) => [...list.matchAll(/'([^']+)'/g)].map(([, name = '']) => name));
  expect(names.length).toBeGreaterThan(20);
  expect(() => checkNemeses(names)).not.toThrow();
});

it('rejects an unknown fault, and lists the known ones', () => {
  const check = (): void => checkNemeses(['the moon is full']);
  expect(check).toThrow(RangeError);
  expect(check).toThrow(/the moon is full[^]*the wall clock of a client jumps/);
});
