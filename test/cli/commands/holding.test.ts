import { describe, expect, it } from 'vitest';
import { elect } from '../../../src/cli/commands/elect.js';
import { kindOption } from '../../../src/cli/commands/kinds.js';
import { lock } from '../../../src/cli/commands/lock.js';
import { members } from '../../../src/cli/commands/members.js';
import { release } from '../../../src/cli/commands/release.js';
import { rwlock } from '../../../src/cli/commands/rwlock.js';
import { semaphore } from '../../../src/cli/commands/semaphore.js';
import { mentioning } from '../../support/mentioning.js';
import { usageErrorOf, usageMessageOf } from '../usage-error.js';

it("lock defaults to no timeout and the library's TTL", async () => {
  expect(await lock.prepare(['orders/42', '--', 'make', 'all'])).toMatchObject({
    operands: [['orders/42']],
    options: { ttl: 15_000, timeout: undefined, try: false },
    child: ['make', 'all'],
  });
});

it('lock accepts several names, or one raw path', async () => {
  expect(await lock.prepare(['a', 'b', '--ttl', '2s', 'c', '--', 'make'])).toMatchObject({
    operands: [['a', 'b', 'c']],
    options: { ttl: 2_000 },
  });
  expect(await lock.prepare(['--path', '/locks/a'])).toMatchObject({ operands: [[{ path: '/locks/a' }]] });
});

it.each([
  ['--priority=-1.5', -1.5],
  ['--priority=10', 10],
])('elect accepts %s', async (option, priority) => {
  expect(await elect.prepare(['a', option])).toMatchObject({ options: { priority } });
});

it.each([
  [lock, ['a', 'make', 'all'], ['conclave lock a -- make all']],
  [lock, ['a', 'b', '--path', 'p', '--', 'true'], ['--path', 'NAME']],
  [lock, ['a', '--ttl', '1s'], ['--ttl', '2s', '"1s"']],
  [lock, ['a', '--ttl', '2500ms'], ['--ttl', '"2500ms"']],
  [lock, ['a', '--try', '--timeout', '1s'], ['--try', '--timeout']],
  [rwlock, ['a', '--', 'make'], ['--read', '--write']],
  [rwlock, ['a', '--read', '--write'], ['--read', '--write']],
  [semaphore, ['a', '--permits', '4', '--limit', '3'], ['--permits', '4', '--limit', '3']],
  [semaphore, ['a', '--limit', '99999999999999999999'], ['--limit', '99999999999999999999']],
  [semaphore, ['a', '--resize', '5', '--limit', '3'], ['--resize', '--limit']],
  [semaphore, ['a', '--resize', '5', '--ttl', '5s'], ['--resize', '--ttl']],
  [semaphore, ['a', '--resize', '5', '--', 'make'], ['--resize']],
  [elect, ['a', '--priority', 'high'], ['--priority', '"high"']],
  [elect, ['a', '--priority', ''], ['--priority', '""']],
  [elect, ['--path', '/p', '--priority', '1'], ['--priority', '--path']],
  [elect, ['--observe', 'a', 'v'], ['--observe', 'VALUE']],
  [elect, ['--observe', 'a', '--ttl', '5s'], ['--observe', '--ttl']],
  [elect, ['--observe', 'a', '--', 'make'], ['--observe']],
  [release, ['a', '--force', '--deadline', '1s'], ['--force', '--deadline']],
  [release, ['a', '--ticket', 'k'], ['--ticket', '--force']],
  [release, ['a', '--ticket', 'k'], ['--ticket', '--force']],
  [members, [], ['NAME']],
  [members, ['a', 'b'], ['NAME', '"a"', '"b"']],
  [members, ['a', '--shards', 'x'], ['--shards', '"x"']],
  [members, ['a', '--shards', '2', '--watch'], ['--shards', '--watch']],
])('conclave $name rejects %j with a message that mentions %j', async (command, args, parts) => {
  expect(await usageErrorOf(command, args)).toMatch(mentioning(...parts));
});

describe('--kind', () => {
  const { parse } = kindOption('every kind');

  it.each([
    ['mutex', 'mutex'],
    ['rwlock', 'rwLock'],
    ['rwLock', 'rwLock'],
    ['Election', 'election'],
  ])('parses %s as %s', (text, kind) => {
    expect(parse(text, '--kind')).toBe(kind);
  });

  it('lists the valid kinds if the kind is unknown', async () => {
    expect(await usageMessageOf(() => parse('lock', '--kind'))).toMatch(
      mentioning('--kind', 'mutex', 'rwlock', 'semaphore', 'election', '"lock"'),
    );
  });
});
