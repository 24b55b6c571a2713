import { expect, it } from 'vitest';
import { permitLossesIn } from './lost-permits.js';
import type { Change } from './record.js';

const id = (lease: string): string => lease.padStart(16, '0');
const change = (revision: number, type: string, key: string, value = '{}') =>
  ({ revision, type, key: `conclave/${key}`, value }) as Change;

it('only the end of a lease with a permit of the queue ends the claims of its session', () => {
  const changes = [
    change(1, 'put', `session/${id('a')}`),
    change(2, 'put', `session/${id('b')}`, JSON.stringify({ extends: id('a') })),
    change(3, 'put', `session/${id('c')}`, JSON.stringify({ extends: id('a') })),
    change(4, 'put', `session/${id('d')}`),
    change(5, 'delete', 'queue/q/permits/t/released'),
    change(6, 'delete', `session/${id('c')}`),
    change(7, 'delete', 'queue/q/permits/t/expired'),
    change(7, 'delete', `session/${id('b')}`),
    change(8, 'delete', 'queue/other/permits/t/expired'),
    change(8, 'delete', `session/${id('d')}`),
  ];
  const lostAt = permitLossesIn(changes, 'conclave/queue/q/');

  expect(['a', 'b', 'd'].map(lostAt)).toEqual([7, 7, Infinity]);
});
