import { expect, it } from 'vitest';
import { succession } from '../workload/succession.js';
import { successionOn } from './released.js';
import { survey } from './survey.js';

it('the succession workload finds no violation in the current version', async () => {
  expect(await survey(succession, 1, 6)).toEqual([]);
});

it('the succession workload finds known bugs of eed2243', async () => {
  const bugs = {
    'a transfer goes to another candidate': /^transfer .*is the next leader$/,
    'a callback that resigned runs beside the next leader': /^overlap .*was running$/,
    'a callback that was signaled to stop cannot transfer': /^transfer .*while the caller led$/,
    'a candidate that yielded is not found': /^transfer .*the target was waiting$/,
    'candidates lead out of order': /^order /,
  };
  const findings = await survey(successionOn(['eed2243']), 1, 6);
  const isFound = (pattern: RegExp): boolean =>
    findings.some(({ rule, what }) => pattern.test(`${rule} ${what}`));
  expect(Object.entries(bugs).filter(([, pattern]) => !isFound(pattern))).toEqual([]);
});
