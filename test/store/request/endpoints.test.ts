import { describe, expect, it } from 'vitest';
import { Endpoints, endpointText } from '../../../src/store/request/endpoints.js';
import { ManualRuntime } from '../manual-runtime.js';

describe('endpoints', () => {
  it('must not be empty', () => {
    expect(() => new Endpoints(new ManualRuntime(), [])).toThrow(TypeError);
  });

  it('start at a random endpoint, to spread clients across members', () => {
    const runtime = new ManualRuntime();
    const first = [0, 0.34, 0.999].map((random) => {
      runtime.randomValue = random;
      return new Endpoints(runtime, ['a', 'b', 'c']).pick();
    });
    expect(first).toEqual(['a', 'b', 'c']);
  });

  it('skip a failed endpoint for longer after each consecutive failure, until it succeeds again', async () => {
    const runtime = new ManualRuntime();
    const endpoints = new Endpoints(runtime, ['a', 'b']);
    endpoints.failed('a');
    expect(endpoints.pick()).toBe('b');
    await runtime.advance(400);
    endpoints.failed('b');
    expect(endpoints.pick(), 'whose penalty ends first').toBe('a');
    endpoints.failed('a');
    expect(endpoints.pick(), '1 s for the second failure').toBe('b');
    endpoints.succeeded('a');
    endpoints.failed('b');
    expect(endpoints.pick()).toBe('a');
  });

  it('skip an endpoint for at most 10 s, however often it failed', async () => {
    const runtime = new ManualRuntime();
    const endpoints = new Endpoints(runtime, ['a', 'b']);
    for (let i = 0; i < 5_000; i++) endpoints.failed('a');
    expect(endpoints.pick()).toBe('b');
    await runtime.advance(10_000);
    endpoints.failed('b');
    expect(endpoints.pick()).toBe('a');
  });

  it('reset the failure count of an endpoint after a success', async () => {
    const runtime = new ManualRuntime();
    const endpoints = new Endpoints(runtime, ['a', 'b']);
    for (let i = 0; i < 5; i++) endpoints.failed('a');
    endpoints.succeeded('a');
    endpoints.failed('a');
    expect(endpoints.pick()).toBe('b');
    await runtime.advance(500);
    endpoints.failed('b');
    expect(endpoints.pick()).toBe('a');
  });

  it.each([
    [['a'], ['a', 'a']],
    [['a', 'b'], []],
  ])(
    'report the failure of a sole endpoint at most once every 2 s, even with successes in between: %j',
    async (names, expected) => {
      const runtime = new ManualRuntime();
      const endpoints = new Endpoints(runtime, names);
      const failed: string[] = [];
      endpoints.onOnlyOneFailed = (endpoint) => void failed.push(endpoint);
      for (const pauseMs of [0, 100, 1_000, 1_000]) {
        await runtime.advance(pauseMs);
        endpoints.failed('a');
        endpoints.succeeded('a');
      }
      expect(failed).toEqual(expected);
    },
  );

  it('ignore unknown endpoints', () => {
    const endpoints = new Endpoints(new ManualRuntime(), ['a']);
    endpoints.failed('elsewhere');
    endpoints.succeeded('elsewhere');
    expect(endpoints.pick()).toBe('a');
  });
});

it.each([
  ['https://user:password@host:2379', '"https://...@host:2379"'],
  ['user:password@host:2379', '"...@host:2379"'],
  ['etcd://user:p/a@s:s@host', '"etcd://...@host"'],
  ['http://a:1,http://user:password@b:1', '"http://...@b:1"'],
  ['http//host', '"http//host"'],
])('a message shows the address %s as %s', (endpoint, shown) => {
  expect(endpointText(endpoint)).toBe(shown);
});
