import * as fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { asJson } from '../../src/base/json.js';
import { nestedJson } from '../support/nested-json.js';

const write = (value: unknown, maxBytes = 900_000): string => asJson(value, maxBytes, 'the value');

const text = fc.string({
  unit: fc.constantFrom('a', '"', '\\', '\n', '\0', '\x7f', 'ü', '€', '😀', '\ud800', '\u2028'),
  size: 'medium',
});
const anything = fc.anything({
  key: fc.oneof(text, fc.constantFrom('__proto__', 'constructor', 'toJSON', 'length', '1', '0')),
  values: [
    text,
    fc.double(),
    fc.integer(),
    fc.boolean(),
    fc.constantFrom(null, undefined, Symbol(), () => {}, Float32Array.of(0.1, NaN), Buffer.from('ab')),
  ],
  withBoxedValues: true,
  withDate: true,
  withMap: true,
  withNullPrototype: true,
  withSparseArray: true,
});

function expectExact(value: unknown): void {
  const json = JSON.stringify(value);
  const bytes = Buffer.byteLength(json);
  expect(write(value, bytes)).toBe(json);
  expect(() => write(value, bytes - 1)).toThrow(RangeError);
}

it('writes what JSON.stringify writes, up to the last byte of the limit', async () => {
  for (const value of await fc.sample(anything, { numRuns: 1_000, seed: 1 })) expectExact([value]);
});

it.each<[string, unknown]>([
  ['a Buffer', Buffer.alloc(1_000)],
  ['a typed array', new Uint8Array(9)],
  ['a Buffer that toJSON returns', { toJSON: () => Buffer.alloc(3) }],
  ['the name that toJSON gets', { a: [{ toJSON: (name: unknown) => name }], b: { toJSON: String } }],
  ['a function with toJSON', [Object.assign(() => {}, { toJSON: () => 1 })]],
  ['raw JSON', { id: JSON.rawJSON('12345678901234567890') }],
  ['a proxy', new Proxy([new Proxy({ a: 1 }, {})], {})],
  ['inherited and hidden properties', Object.create({ a: 1 }, { b: { value: 2 } })],
  ['a shared reference', Array.from({ length: 3 }).fill({ a: [] })],
  ['a long string', '"ü'.repeat(1_000)],
  ['a boxed symbol', Object(Symbol())],
])('writes %s like JSON.stringify', (_, value) => expectExact(value));

it('writes a value that is nested 20,000 deep', () => {
  for (const json of [nestedJson(20_000), '['.repeat(20_000) + ']'.repeat(20_000)])
    expect(write(JSON.parse(json), json.length)).toBe(json);
});

it('calls each getter and toJSON once', () => {
  const toJSON = vi.fn(() => 1);
  const get = vi.fn(() => ({ toJSON }));
  expect(write(Object.defineProperty({}, 'a', { get, enumerable: true }))).toBe('{"a":1}');
  expect([get.mock.calls.length, toJSON.mock.calls.length]).toEqual([1, 1]);
});

it('reports a cycle or a bigint as a TypeError', () => {
  const cycle = { text: 'x'.repeat(600_000), list: [] as unknown[] };
  cycle.list.push(cycle);
  expect(() => write(cycle)).toThrow(TypeError);
  expect(() => write(cycle)).toThrow(/^cannot serialize this value as JSON: Converting circular.*'list'/s);
  for (const value of [1n, Object(1n)]) expect(() => write([value])).toThrow(TypeError);
});

describe('a value above the limit', () => {
  let calls = 0;
  const counted = (part: () => unknown): object => ({ toJSON: () => (calls++, part()) });
  const endless: object = counted(() => [endless]);
  const doubled = (depth: number, part: unknown): unknown =>
    depth ? doubled(depth - 1, [part, part]) : part;
  const leaf = counted(() => 0);

  it.each<[string, unknown]>([
    ['a wide array', Array.from({ length: 10_000 }).fill(leaf)],
    ['a wide object', Object.fromEntries(Array.from({ length: 10_000 }, (_, i) => [i, leaf]))],
    ['a sparse array', Object.assign([], { 10_000: leaf })],
    ['shared references', doubled(15, leaf)],
    ['a toJSON that never ends', endless],
  ])('is read only up to the limit: %s', (_, value) => {
    calls = 0;
    expect(() => write(value, 100)).toThrow(/^the value is at least 1\d\d bytes of JSON, .* limit of 100\./);
    expect(calls).toBeLessThanOrEqual(102);
  });

  it('is read no deeper than a value that fits, because each level takes memory', () => {
    calls = 0;
    expect(() => write(endless, 100)).toThrow(RangeError);
    expect(calls).toBeLessThanOrEqual(51);
  });

  it.each<[unknown, number]>([
    ['x'.repeat(5_000), 5_002],
    [{ ['x'.repeat(5_000)]: 1 }, 5_003],
    [Object('x'.repeat(5_000)), 5_002],
    [Buffer.alloc(5_000), 10_000],
    [new Float32Array(5_000), 30_000],
  ])('is measured by the length of a string or of binary data (%#)', (value, bytes) => {
    expect(() => write(value, 100)).toThrow(`is at least ${bytes} bytes`);
  });
});
