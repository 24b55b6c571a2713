import { expect, it } from 'vitest';
import { checkShares, withFirstClaims } from './check-shares.js';

type Claim = readonly [worker: 'batch' | 'single', job: number, outcome: 'started' | 'returned'];

/** Checks claims that were made at consecutive revisions. */
function check(...claims: readonly Claim[]): string[] {
  const changes = claims.map(([name, job], revision) => ({
    type: 'put' as const,
    key: `conclave/queue/q/active/j${job}/session-${revision}`,
    value: JSON.stringify({ holder: { name } }),
    revision,
  }));
  const starts = claims.flatMap(([worker, job, outcome], revision) =>
    outcome === 'started' ? [{ worker, job, id: `j${job}`, token: BigInt(revision), at: 0, ms: 1 }] : [],
  );
  const corrected = withFirstClaims(starts, changes, new Set(['batch']));
  return checkShares([], corrected, { from: 0, to: 1 }).map(({ what }) => what);
}

const overtaken = ['job 0 was claimed after job 1'];

it('accepts the late start of a job that a batch worker claimed in order and returned', () => {
  expect(check(['batch', 0, 'returned'], ['single', 1, 'started'], ['single', 0, 'started'])).toEqual([]);
});

it('reports a returned job whose first claim was out of order', () => {
  expect(check(['single', 1, 'started'], ['batch', 0, 'returned'], ['single', 0, 'started'])).toEqual(
    overtaken,
  );
});

it('reports the late start of a job that a worker without batches returned', () => {
  expect(check(['single', 0, 'returned'], ['single', 1, 'started'], ['batch', 0, 'started'])).toEqual(
    overtaken,
  );
});

it('reports a job that started twice', () => {
  expect(check(['batch', 0, 'started'], ['single', 0, 'started'])).toEqual(['job 0 was claimed after job 0']);
});
