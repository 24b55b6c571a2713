import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { programFolder, root, run } from '../project/program.js';
import { idOf } from '../project/tables.js';
import { documentedTable } from './document.js';

const rows = documentedTable('limit-table').map((row) => ({
  id: idOf(row),
  limit: Number(row[1]?.replaceAll(',', '')),
  error: row[2]?.replaceAll('`', ''),
}));

/** The outcomes of the limits that are listed below the table, by the words that each item starts with. */
const listed: Readonly<Record<string, Readonly<Record<string, RegExp>>>> = {
  '`sessionTtlMs`': { 'session TTL': /^RangeError: .*sessionTtlMs/ },
  "A job's result": {
    result: /^completed: without its result$/,
    'result in a batch': /^completed: without its result$/,
    progress: /^completed: RangeError: .*limit of 900000/,
    step: /^completed: UnstorableResultError: .*limit of 900000/,
    'step name': /^completed: RangeError: the step name .*limit/,
    next: /^completed: RangeError: .*limit/,
  },
  'The number of concurrent calls is unlimited': {},
  'A transaction that writes': { comparisons: /^InvalidRequestError: .*too many operations/ },
  'A request': { request: /^InvalidRequestError: .*too large/ },
};

let outcomes: Readonly<Record<string, readonly string[] | undefined>>;

beforeAll(async () => {
  const limits = JSON.stringify(Object.fromEntries(rows.map(({ id, limit }) => [id, limit])));
  const args = ['--max-old-space-size=256', join(import.meta.dirname, 'oversized-program.js'), limits];
  const cwd = programFolder();
  outcomes = JSON.parse(await run(process.execPath, args, { cwd })) as typeof outcomes;
  rmSync(cwd, { recursive: true });
});

function expectOutcomes(id: string, pattern: RegExp, maxLength = 400): void {
  expect(outcomes[id]?.length, `the cases of ${id}`).toBeGreaterThan(0);
  for (const outcome of outcomes[id] ?? []) {
    expect(outcome).toMatch(pattern);
    expect(outcome.length, outcome).toBeLessThan(maxLength);
  }
}

// limits.md: limits
it.each(rows)('rejects 100 times the limit $id, in a heap of 256 MB', ({ id, error }) => {
  expectOutcomes(id, new RegExp(`^${error}: .*(\\d|too many)`), 1_000);
});

it('has cases for every limit that is listed below the table', () => {
  const [section = ''] = readFileSync(join(root, 'docs/reference/limits.md'), 'utf8').split('\n### ');
  const starts = Object.keys(listed).map((start): unknown => expect.stringMatching(`^- ${start}`));
  expect(section.match(/^- .*/gm)).toEqual(starts);
});

// limits.md: limits
it.each(Object.values(listed).flatMap((cases) => Object.entries(cases)))(
  'survives an oversized %s, in a heap of 256 MB',
  (id, pattern) => expectOutcomes(id, pattern),
);

it('fails a job whose handler throws a huge value, and stores a short text', () => {
  expectOutcomes('thrown', /^dead: (?!.*handler process)/, 1_020);
});

it('validates a bulk call whose values together exceed the heap', () => {
  expectOutcomes('bulk', /^RangeError: .*priority/);
});

it('does not repeat a huge invalid option in its error', () => {
  expectOutcomes('option', /^(Type|Range)Error: .*a string of 400,000,000 characters/);
});
