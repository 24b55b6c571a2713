import { describe, expect, it } from 'vitest';
import { normalizeAddresses } from '../../src/base/addresses.js';
import { connect } from '../../src/index.js';
import { useVirtualClock } from '../support/virtual-clock.js';

useVirtualClock();

describe('addresses as typed by users or stored in env files', () => {
  it.each([
    ['localhost:2379', ['http://localhost:2379']],
    ['http://a:1, http://b:2', ['http://a:1', 'http://b:2']],
    ['http://a:1 b:2\n', ['http://a:1', 'http://b:2']],
    ['https://a:1,b:2,', ['https://a:1', 'https://b:2']],
    ['a:1,https://b:2', ['http://a:1', 'https://b:2']],
    ['http://localhost:2379/', ['http://localhost:2379']],
    ['HTTP://localhost:2379', ['http://localhost:2379']],
    ['"http://a:1,http://b:2"', ['http://a:1', 'http://b:2']],
    [`'http://a:1', 'b:2'`, ['http://a:1', 'http://b:2']],
    ['\ufeff[::1]:2379', ['http://[::1]:2379']],
    [
      ['http://a:1,b:2', 'c:3'],
      ['http://a:1', 'http://b:2', 'http://c:3'],
    ],
    ['unix:///run/my etcd.sock, UNIXS:b', ['unix:///run/my etcd.sock', 'unixs:b']],
    ['ftp://a:1', ['ftp://a:1']],
    ['"memory:orders, 2"', ['memory:orders, 2']],
    ['', []],
  ])('%j', (typed, addresses) => {
    expect(normalizeAddresses(typed)).toEqual(addresses);
  });

  it('default to https if certificates are configured', () => {
    expect(normalizeAddresses('a:1,http://b:2', true)).toEqual(['https://a:1', 'http://b:2']);
  });
});

it.each(['" memory: "', ['MEMORY:']])(
  'connect({ endpoints: %j }) normalizes the address',
  async (endpoints) => {
    await using conclave = await connect({ endpoints });
    expect(conclave.store.endpoints).toEqual(['memory:']);
  },
);

it.each([
  ['localhost', /"http:\/\/localhost".*2379/],
  ['http://me:secret@a:1', /^(?!.*secret).*"http:\/\/\.\.\.@a:1"/],
  ['redis://a:1', /"redis:\/\/a:1"/],
  ['', /endpoints.*http:\/\/127\.0\.0\.1:2379/],
  [[undefined], /endpoints.*string/],
])('connect({ endpoints: %j }) rejects with TypeError', async (endpoints, message) => {
  const rejection = connect({ endpoints: endpoints as string });
  await expect(rejection).rejects.toThrow(TypeError);
  await expect(rejection).rejects.toThrow(message);
});
