import { afterEach, describe, expect, it, vi } from 'vitest';

import { throughProxy } from '../../src/etcd/dial.js';
import { proxyFor } from '../../src/etcd/proxy.js';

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
  ])('to %s with %j is taken from %s #etcd-6', (host, environment, variable) => {
    expect(proxyFor(host, environment)?.variable).toBe(variable);
  });

  it('is not used for a unix socket', async () => {
    vi.stubEnv('http_proxy', proxy);
    const { signal } = new AbortController();
    expect(await throughProxy('unix:///run/etcd.sock', signal)).toBeUndefined();
    expect(await throughProxy('unix://name:0', signal)).toBeUndefined();
  });

  it('can have credentials', () => {
    const environment = { http_proxy: 'http://ann:p%40ss@[fd00::1]' };
    expect(proxyFor('etcd.test', environment)).toEqual({
      host: 'fd00::1',
      port: 80,
      credentials: 'ann:p@ss',
      variable: 'http_proxy',
    });
  });
});
