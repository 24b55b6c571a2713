import { afterEach, describe, expect, it, vi } from 'vitest';

import { throughProxy } from '../../../src/transport/etcd/dial.js';
import { proxyFor } from '../../../src/transport/etcd/proxy.js';

describe('the proxy for a connection', () => {
  const proxy = 'http://proxy.test:3128';
  afterEach(() => void vi.unstubAllEnvs());

  it.each([
    ['etcd.test', {}, undefined],
    ['etcd.test', { http_proxy: proxy }, 'http_proxy'],
    ['etcd.test', { http_proxy: proxy, https_proxy: proxy }, 'https_proxy'],
    ['etcd.test', { http_proxy: proxy, grpc_proxy: proxy }, 'grpc_proxy'],
    ['10.1.2.3', { http_proxy: proxy }, 'http_proxy'],
    ['etcd.test', { http_proxy: 'https://proxy.test' }, undefined],
    ['etcd.test', { http_proxy: 'nonsense' }, undefined],
    ['etcd.test', { http_proxy: proxy, no_proxy: 'other.test' }, 'http_proxy'],
    ['etcd.test', { http_proxy: proxy, no_proxy: 'other.test, .test' }, undefined],
    ['etcd.test', { http_proxy: proxy, no_proxy: '.test', no_grpc_proxy: 'other.test' }, 'http_proxy'],
    ['10.1.2.3', { http_proxy: proxy, no_proxy: '10.0.0.0/8' }, undefined],
    ['11.1.2.3', { http_proxy: proxy, no_proxy: '10.0.0.0/8' }, 'http_proxy'],
    ['10.1.2.3', { http_proxy: proxy, no_proxy: '0.0.0.0/0' }, undefined],
    ['10.1.2.3', { http_proxy: proxy, no_proxy: '10.0.0.0/99,10.0.0.0/x,/8' }, 'http_proxy'],
    ['localhost', { http_proxy: proxy }, undefined],
    ['127.0.0.1', { grpc_proxy: proxy }, undefined],
    ['127.8.9.10', { https_proxy: proxy }, undefined],
    ['::1', { http_proxy: proxy }, undefined],
  ])('to %s with %j is taken from %s', (host, environment, variable) => {
    expect(proxyFor({ host, port: 2379 }, environment)?.variable).toBe(variable);
  });

  it.each([
    ['*', 'etcd.test', true],
    ['*', '10.1.2.3', true],
    ['*.svc', 'etcd.shop.svc', true],
    ['*.svc', 'etcd.mysvc', false],
    ['.svc', 'etcd.shop.svc.', true],
    ['.svc.', 'etcd.shop.svc', true],
    ['.', 'etcd.test', false],
    ['ETCD.Test', 'etcd.test', true],
    ['etcd.test:2379', 'etcd.test', true],
    ['etcd.test:2380', 'etcd.test', false],
    ['*.test:2379', 'etcd.test', true],
    [':2379', 'etcd.test', false],
    ['10.1.2.3:2379', '10.1.2.3', true],
    ['10.1.2.3:80', '10.1.2.3', false],
    ['fd00:0::1', 'fd00::1', true],
    ['[fd00::1]', 'fd00::1', true],
    ['[fd00::1]:2379', 'fd00::1', true],
    ['[fd00::1]:2380', 'fd00::1', false],
    ['fd00::/8', 'fd12::1', true],
    ['fd00::/8', 'fe12::1', false],
    ['fd00::/129', 'fd00::1', false],
    ['', 'localhost.', true],
    ['', '::ffff:7f00:1', true],
  ])('with the exclusion "%s" is bypassed for %s: %s', (entry, host, isBypassed) => {
    for (const variable of ['no_proxy', 'NO_PROXY', 'no_grpc_proxy']) {
      const environment = {
        http_proxy: proxy,
        no_proxy: 'a.example',
        NO_PROXY: 'b.example',
        [variable]: entry,
      };
      expect(proxyFor({ host, port: 2379 }, environment) === undefined).toBe(isBypassed);
    }
  });

  it('is not used for a unix socket', async () => {
    vi.stubEnv('http_proxy', proxy);
    const { signal } = new AbortController();
    expect(await throughProxy('unix:///run/etcd.sock', signal)).toBeUndefined();
    expect(await throughProxy('unix://name:0', signal)).toBeUndefined();
  });

  it('can have credentials', () => {
    const environment = { http_proxy: 'http://ann:p%40ss%@[fd00::1]' };
    expect(proxyFor({ host: 'etcd.test', port: 2379 }, environment)).toEqual({
      host: 'fd00::1',
      port: 80,
      credentials: 'ann:p@ss%',
      variable: 'http_proxy',
    });
  });
});
