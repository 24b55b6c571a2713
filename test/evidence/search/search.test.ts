import { describe, expect, it } from 'vitest';
import type { Violation } from '../history/record.js';
import { type Finding, maxKinds } from '../simulation/findings.js';
import type { Trial } from '../simulation/trial.js';
import { optionsOf } from './options.js';
import { Schedule } from './schedule.js';
import { search, type SearchResult } from './search.js';

/** Runs this many trials of the workloads `a` and `b`, at 7 ms each. A trial without a result is interrupted. */
function searchWith(
  trials: number,
  violationsOf: (trial: Trial, index: number) => Violation[] | undefined,
  onFinding: (finding: Finding) => void = () => {},
): Promise<SearchResult> {
  const ending = new AbortController();
  let started = 0;
  const run = async (trial: Trial) => {
    const violations = violationsOf(trial, started++);
    if (started === trials) ending.abort();
    return violations && { violations, cpuMs: 7 };
  };
  const runners = [{ run }, { run }];
  return search({ workloads: ['a', 'b'], firstSeed: 100, runners, signal: ending.signal, onFinding });
}

describe('a search', () => {
  it('continues after failures, and counts every trial that finished', async () => {
    const results = [
      [{ rule: 'I1', what: 'two holders' }],
      undefined,
      [],
      [{ rule: 'I2', what: 'late' }],
      [],
    ];
    expect(await searchWith(5, (_, i) => results[i])).toMatchObject({ seeds: 4, cpuMs: 28, failed: 2 });
  });

  it('counts a seed once per kind, whatever its ids, and lists the most frequent kind first', async () => {
    const trials: Trial[] = [];
    const { findings, failed } = await searchWith(6, (trial, i) => {
      trials.push(trial);
      return [
        ...(i === 0 ? [{ rule: 'I1', what: 'the token fell' }] : []),
        { rule: 'I1', what: `c${i}.0 holds twice at ${i}\nhistory` },
        { rule: 'I1', what: `c9.${i} holds twice at 77` },
      ];
    });
    expect(failed).toBe(6);
    expect(findings).toEqual([
      {
        rule: 'I1',
        what: 'c0.0 holds twice at 0',
        seeds: 6,
        workloads: ['a', 'b'],
        examples: trials.slice(0, 3),
      },
      { rule: 'I1', what: 'the token fell', seeds: 1, workloads: ['a'], examples: trials.slice(0, 1) },
    ]);
  });

  it('reports a kind once, when it first appears', async () => {
    const seedsWhenReported: number[] = [];
    const onFinding = ({ seeds }: Finding): void => void seedsWhenReported.push(seeds);
    await searchWith(5, () => [{ rule: 'I1', what: 'two holders' }], onFinding);
    expect(seedsWhenReported).toEqual([1]);
  });

  it('keeps a bounded number of kinds, and still counts all seeds', async () => {
    const { findings } = await searchWith(maxKinds + 50, (_, i) => [{ rule: 'I1', what: 'x'.repeat(i) }]);
    expect(findings).toHaveLength(maxKinds + 1);
    expect(findings[0]?.seeds).toBe(50);
  });
});

it('the schedule gives each workload and size the same time, and consecutive seeds', () => {
  const schedule = new Schedule(['fast', 'slow'], 100);
  const lastSeeds: Record<string, number> = {};
  for (let i = 0; i < 100 + 10 + 20 + 2; i++) {
    const { trial, finish } = schedule.take();
    finish((trial.workload === 'fast' ? 1 : 5) * (trial.size === 'micro' ? 1 : 10));
    lastSeeds[`${trial.workload} ${trial.size}`] = trial.seed;
  }
  expect(lastSeeds).toEqual({ 'fast micro': 199, 'fast full': 109, 'slow micro': 119, 'slow full': 101 });
});

describe('the options', () => {
  it('start at a random 32-bit seed above those of all other runs', () => {
    const seeds = Array.from({ length: 20 }, () => optionsOf(['--minutes=1']).firstSeed);
    expect(new Set(seeds).size).toBeGreaterThan(1);
    expect(Math.min(...seeds)).toBeGreaterThanOrEqual(2 ** 31);
    expect(Math.max(...seeds)).toBeLessThan(2 ** 32);
  });

  it.each([
    ['--processes=1', '--minutes'],
    ['--minutes=0', '--minutes'],
    ['--minutes=soon', '--minutes'],
    ['--minutes=99999', '--minutes'],
    ['--minutes=1 --processes=0', '--processes'],
    ['--minutes=1 --workload=mutx', 'mutx'],
    ['--minutes=1 --first-seed=4294967296', '--first-seed'],
  ])('reject %s', (args, mentioned) => {
    expect(() => optionsOf(args.split(' '))).toThrow(mentioned);
  });
});
