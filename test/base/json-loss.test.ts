import { runInNewContext } from 'node:vm';
import { expect, it } from 'vitest';
import { toJsonText } from '../../src/base/json.js';
import { mentioning } from '../support/mentioning.js';
import { collectWarnings } from '../support/warnings.js';

it.each<[string, string, unknown]>([
  ['promise', 'value', Promise.resolve(1)],
  ['promise', 'value.query', { query: { then: () => {} } }],
  ['Map', 'value.a[1]["b c"]', { a: [0, { 'b c': new Map([[1, 2]]) }] }],
  ['Set', 'value.tags', runInNewContext('({ tags: new Set([1]) })')],
  ['Infinity', 'value.limit', { limit: Infinity }],
  ['NaN', 'value[0]', [NaN]],
  ['undefined', 'value[1]', [1, undefined]],
  ['function', 'value.user', { user: () => 'ann' }],
  ['Error', 'value.cause', { cause: Object.assign(new Error('lost'), { code: 1 }) }],
  ['binary', 'value.file', { file: Buffer.from('a') }],
  ['invalid Date', 'value.at', { at: new Date(NaN) }],
  ['RegExp', 'value.filter', { filter: /a/ }],
])('warns once of %s at %s, and serializes the value as before', (found, path, value) => {
  const warnings = collectWarnings();
  const call = `save ${found} ${path.length}`;

  expect([toJsonText(value, call), toJsonText(value, call)]).toEqual(Array(2).fill(JSON.stringify(value)));

  expect(warnings).toEqual([expect.stringMatching(mentioning(call, `${path} is`, found))]);
});

it('does not warn of values that are serialized as expected', () => {
  const warnings = collectWarnings();
  class Order {
    readonly items = [null, {}, [], -0];
  }
  const custom = { map: new Map(), toJSON: () => 'custom' };
  const bare: unknown = Object.create(null);

  toJsonText([new Order(), new Date(0), new URL('http://a'), custom, bare, { omitted: undefined }], 'plain');
  const now = Temporal.Now.zonedDateTimeISO();
  toJsonText([now, now.toInstant(), now.toPlainDate(), Temporal.Duration.from('PT1H')], 'temporal');

  expect(warnings).toEqual([]);
});

it('accepts a value whose getter works only once', () => {
  let reads = 0;
  const value = {
    get once(): number {
      if (++reads > 1) throw new Error('consumed');
      return 1;
    },
  };

  expect(toJsonText(value, 'getter')).toBe('{"once":1}');
});
