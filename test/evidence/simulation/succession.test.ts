import { expect, it } from 'vitest';
import { succession } from '../workload/succession.js';
import { survey } from './survey.js';

it('the succession workload finds no violation', async () => {
  expect(await survey(succession, 1, 6)).toEqual([]);
});
