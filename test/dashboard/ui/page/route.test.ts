import { expect, it } from 'vitest';
import { hrefOf, parseRoute, type PageRoute } from '../../../../src/dashboard/ui/page/route.js';

const mails = { namespace: 'shop', kind: 'queue', name: 'mails' } as const;

it.each<[string, PageRoute]>([
  ['#/', { view: 'home' }],
  ['#/?namespace=shop&search=a+b', { view: 'home', namespace: 'shop', search: 'a b' }],
  ['#/etcd', { view: 'etcd' }],
  ['#/locks?search=42&after=x', { view: 'locks', search: '42', after: 'x' }],
  ['#/rateLimiters', { view: 'rateLimiters' }],
  ['#/mutex/shop/orders%2F42', { view: 'line', thing: { ...mails, kind: 'mutex', name: 'orders/42' } }],
  ['#/group/shop/mails', { view: 'group', thing: { ...mails, kind: 'group' } }],
  ['#/latch/shop/mails', { view: 'barrier', thing: { ...mails, kind: 'latch' } }],
  ['#/queue/shop/mails', { view: 'queue', thing: mails }],
  [
    '#/queue/shop/mails?state=completed&after=j2',
    { view: 'queue', thing: mails, state: 'completed', after: 'j2' },
  ],
  [
    '#/queue/shop/mails?state=dead&order=newest&errorGroup=e1',
    { view: 'queue', thing: mails, state: 'dead', order: 'newest', errorGroup: 'e1' },
  ],
  ['#/queue/shop/mails?recent=dead&after=r2', { view: 'queue', thing: mails, recent: 'dead', after: 'r2' }],
  ['#/queue/shop/mails/job/a%2F%3F%23', { view: 'job', thing: mails, id: 'a/?#' }],
  ['#/process/node-3/7/api%2F1', { view: 'process', process: { name: 'api/1', host: 'node-3', pid: 7 } }],
])('converts %s to a route and back', (hash, route) => {
  expect(parseRoute(hash)).toEqual(route);
  expect(hrefOf(route)).toBe(hash);
});

it.each(['', '#/constructor/a/b', '#/mutex/shop', '#/process/node-3/x/api', '#/%'])(
  'opens the overview for "%s"',
  (hash) => {
    expect(parseRoute(hash)).toEqual({ view: 'home' });
  },
);
