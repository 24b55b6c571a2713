import { expect, it } from 'vitest';
import type { JobHistory } from '../jobs/job-history.js';
import { checkGroupOrder } from './check-order.js';

function job(state: string, key: string, tag: string, because?: string): object {
  return { state, key, record: { because }, content: { payload: { tag }, options: { group: 'a' } } };
}

it.each([
  ['accepts', 'had started', 'returned', 0],
  ['reports', 'had not started', undefined, 1],
])('%s a yield to a replaced job that %s', (_verdict, _state, because, count) => {
  const transitions = [
    { id: 'b', revision: 1, before: job('ready', '2', 'old', because), after: job('ready', '2', 'new') },
    { id: 'a', revision: 2, before: job('ready', '1', 'a'), after: job('grouped', '0', 'a') },
  ];
  expect(checkGroupOrder({ timeline: { transitions } } as unknown as JobHistory)).toHaveLength(count);
});
