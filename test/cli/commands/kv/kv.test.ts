import { describe, expect, it, vi } from 'vitest';
import { kvGet } from '../../../../src/cli/commands/kv/get.js';
import { parseTxn } from '../../../../src/cli/commands/kv/parse-txn.js';
import { bytesAsJson, printCells } from '../../../../src/cli/commands/kv/printing.js';
import { kvPut } from '../../../../src/cli/commands/kv/put.js';
import { compare, fromKey, get, prefix, put, range, remove } from '../../../../src/index.js';
import { mentioning } from '../../../support/mentioning.js';
import { usageErrorOf, usageMessageOf } from '../../usage-error.js';

describe('the key range of a kv command', () => {
  it.each([
    [['a'], 'a'],
    [['a', '--prefix'], prefix('a')],
    [['', '--prefix'], prefix('')],
    [['a', '--from-key'], fromKey('a')],
    [['a', '--end', 'c'], range('a', 'c')],
  ])('is parsed from %j', async (args, target) => {
    expect(await kvGet.prepare(args)).toMatchObject({ target });
  });

  it.each([
    [[''], ['KEY']],
    [['', '--from-key'], ['KEY']],
    [
      ['a', '--prefix', '--end', 'b'],
      ['--prefix', '--end'],
    ],
    [
      ['a', '--sort', 'size'],
      ['--sort', 'key', 'version', 'create', 'mod', 'value', '"size"'],
    ],
  ])('rejects %j with a message that mentions %j', async (args, parts) => {
    expect(await usageErrorOf(kvGet, args)).toMatch(mentioning(...parts));
  });
});

describe('kv put', () => {
  it('accepts a decimal or hexadecimal lease id, or a TTL', async () => {
    const given = async (...options: string[]): Promise<unknown> => kvPut.prepare(['a', 'b', ...options]);
    expect(await given('--lease', '17')).toMatchObject({ options: { lease: 17n } });
    expect(await given('--lease', '0x7D')).toMatchObject({ options: { lease: 125n } });
    expect(await given('--ttl', '2m')).toMatchObject({ options: { ttl: 120 } });
  });

  it.each([
    [
      ['a', 'b', '--lease', '7d'],
      ['--lease', '"7d"'],
    ],
    [
      ['a', 'b', '--ttl', '1500ms'],
      ['--ttl', '"1500ms"'],
    ],
    [['', 'b'], ['KEY']],
  ])('rejects %j with a message that mentions %j', async (args, parts) => {
    expect(await usageErrorOf(kvPut, args)).toMatch(mentioning(...parts));
  });
});

describe('kv output', () => {
  it('uses a separate base64 field for bytes that are not UTF-8', () => {
    expect(bytesAsJson('value', new Uint8Array([0xc3, 0xa4, 10]))).toEqual({ value: 'ä\n' });
    expect(bytesAsJson('value', new Uint8Array([0xff]))).toEqual({ valueBase64: '/w==' });
  });

  it('escapes control characters, including newlines', () => {
    const write = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
    printCells('put', Buffer.from('a\n\tb\u001b[2J'));
    const [[text] = []] = write.mock.calls;
    write.mockRestore();
    expect(text).toBe('put\ta\\u{a}\\u{9}b\\u{1b}[2J\n');
  });
});

describe('a transaction in JSON', () => {
  it('parses to the equivalent library request', () => {
    const text = `{
      "if": [
        { "key": "a", "value": "1" }, { "key": "b", "version": { ">": 3 } },
        { "key": "c/", "prefix": true, "modRevision": { "<": "9007199254740993" } },
        { "key": "d", "end": "e", "lease": "0x7d" }, { "key": { "base64": "/w==" }, "value": { "!=": { "base64": "/w==" } } }
      ],
      "then": [{ "put": "a", "value": "2" }, { "put": "b", "value": "", "lease": 7 }, { "del": "c/", "prefix": true }],
      "else": [{ "get": "a" }, { "get": "c/", "prefix": true, "limit": 2, "keysOnly": true }]
    }`;
    const bytes = new Uint8Array([0xff]);
    expect(parseTxn(text)).toEqual({
      if: [
        compare.value('a', '=', '1'),
        compare.version('b', '>', 3n),
        compare.modRevision(prefix('c/'), '<', 9_007_199_254_740_993n),
        compare.lease(range('d', 'e'), '=', 0x7dn),
        compare.value(bytes, '!=', bytes),
      ],
      then: [put('a', '2'), put('b', '', { lease: 7n }), remove(prefix('c/'))],
      else: [get('a'), get(prefix('c/'), { limit: 2, keysOnly: true })],
    });
  });

  it('may be empty', () => {
    expect(parseTxn('{}')).toEqual({ if: [], then: [], else: [] });
  });

  it.each([
    ['', ['JSON']],
    ['[]', ['transaction', 'object']],
    ['{"than":[]}', ['"than"', 'if', 'then', 'else']],
    ['{"then":{}}', ['then:']],
    ['{"then":[{"put":"a"}]}', ['then[0].value']],
    ['{"then":[{"put":"a","value":1}]}', ['then[0].value']],
    ['{"then":[{"get":"a"},{"put":"a","del":"b"}]}', ['then[1]', 'get', 'put', 'del']],
    ['{"then":[{"put":"a","value":"b","prefix":true}]}', ['then[0]', '"prefix"']],
    ['{"else":[{"get":""}]}', ['else[0]', 'key']],
    ['{"else":[{"get":"a","prefix":true,"end":"b"}]}', ['else[0]', 'prefix', 'end']],
    ['{"else":[{"get":"a","prefix":"yes"}]}', ['else[0].prefix']],
    ['{"if":[{"key":"a"}]}', ['if[0]', 'value', 'version']],
    ['{"if":[{"key":"a","value":"1","version":1}]}', ['if[0]', 'value', 'version', '2']],
    ['{"if":[{"key":"a","version":{"=>":1}}]}', ['if[0].version', '!=']],
    ['{"if":[{"key":"a","version":{">":1,"<":3}}]}', ['if[0].version', '!=']],
    ['{"if":[{"key":"a","version":1.5}]}', ['if[0].version']],
    ['{"if":[{"key":"a","version":9007199254740993}]}', ['9007199254740993', '9007199254740992']],
    ['{"if":[{"key":"a","value":{"base64":"_"}}]}', ['if[0].value', 'base64']],
  ])('rejects %s with a message that mentions %j', async (text, parts) => {
    expect(await usageMessageOf(() => parseTxn(text))).toMatch(mentioning(...parts));
  });
});
