import { expect, it } from 'vitest';
import { idOf, tableIn } from '../project/tables.js';
import { revisionsPerJob } from '../support/fleet.js';

const rows = tableIn('docs/operations/capacity.md', 'history');

it.each(rows.map((row) => [idOf(row), row[1]!]))(
  'the shape %s costs %s revisions, as capacity.md states',
  async (shape, cell) => {
    const [least = NaN, most = least] = cell.split(' to ').map(Number);

    const revisions = await revisionsPerJob(shape);

    expect(revisions).toBeGreaterThan(least - 0.1);
    expect(revisions).toBeLessThan(most + 0.1);
  },
);
