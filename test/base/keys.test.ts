import { describe, expect, it } from 'vitest';
import {
  checkNamespace,
  decodeName,
  encodeName,
  waitQueuePrefix,
  type NameOrPath,
  sessionKey,
} from '../../src/base/keys.js';

describe('names', () => {
  it.each(['a', 'orders/42', 'a b', '日本', '%2F', '..', '\uFEFF'])('round-trip %o', (name) => {
    expect(decodeName(encodeName(name))).toBe(name);
  });

  it('are returned unchanged if another application wrote an invalid encoding', () => {
    expect(decodeName('100%')).toBe('100%');
  });

  it('never make the prefix of one wait queue a prefix of another', () => {
    const prefixes = ['a', 'a/', 'a/b', 'a%2Fb', 'ab'].map((name) => waitQueuePrefix('ns', 'lock', name));
    for (const one of prefixes)
      for (const other of prefixes) if (one !== other) expect(one.startsWith(other)).toBe(false);
  });

  it.each(['', 7, null, undefined, {}, { path: '' }, { path: 7 }, 'a\uD800', { path: '\uDFFF' }])(
    'reject %o',
    (place) => {
      expect(() => waitQueuePrefix('ns', 'lock', place as NameOrPath)).toThrow(TypeError);
    },
  );

  it('are limited to 512 bytes after escaping', () => {
    expect(encodeName('x'.repeat(512))).toHaveLength(512);
    expect(() => encodeName('x'.repeat(513))).toThrow(RangeError);
    expect(() => encodeName('/'.repeat(171))).toThrow(RangeError);
  });
});

describe('a namespace', () => {
  it.each(['', '/', '/a', 'a/', 7, 'a\uD800'])('rejects %o', (namespace) => {
    expect(() => checkNamespace(namespace as string)).toThrow(TypeError);
  });

  it('can have several segments', () => {
    expect(checkNamespace('team/app')).toBe('team/app');
  });
});

it('session keys have a fixed length, so that none is a prefix of another', () => {
  expect(sessionKey('ns', 10n)).toBe('ns/session/000000000000000a');
});
