import { describe, expect, it } from 'vitest';

import { systemRuntime } from '../../../src/base/runtime.js';
import { EtcdTransport } from '../../../src/transport/etcd/transport.js';
import { errorMatching } from '../../support/error-matching.js';

const endpoint = 'http://127.0.0.1:2379';
const open = (options: object): EtcdTransport =>
  new EtcdTransport({ runtime: systemRuntime, dialTimeoutMs: 5_000, ...options });

describe('the options', () => {
  it.each([
    'http://127.0.0.1:2379',
    'https://etcd.example.com:2379',
    'http://[::1]:2379',
    'http://localhost:1',
    'unix:///run/etcd.sock',
    'unix:/run/etcd.sock',
    'unix:run/etcd.sock',
    'unix://name:0',
    'unixs:///run/etcd.sock',
    `unix:${'x'.repeat(107)}`,
  ])('accept the endpoint %s', (good) => {
    expect(open({ endpoints: [good] }).endpoints).toEqual([good]);
  });

  it.each([
    'http://127.0.0.1',
    'http://127.0.0.1:0',
    'http://127.0.0.1:65536',
    'http://user@host:2379',
    'http://host:2379/path',
    'ftp://host:2379',
    'http://a,b:2379',
    '',
    'unix:',
    'unixs://',
  ])('reject the endpoint "%s"', (bad) => {
    expect(() => open({ endpoints: [bad] })).toThrow(TypeError);
  });

  it.each([
    ['unix://run/etcd.sock', /unix:\/\/\/run\/etcd.sock.*unix:run\/etcd.sock/],
    [`unix:///${'ü'.repeat(54)}`, /\b107\b.*\b109\b/],
  ])('reject the unix socket %s with a reason', (bad, reason) => {
    expect(() => open({ endpoints: [bad] })).toThrow(errorMatching(TypeError, reason));
  });

  it('require at least one endpoint, without duplicates', () => {
    expect(() => open({})).toThrow(errorMatching(TypeError, 'endpoints'));
    expect(() => open({ endpoints: [] })).toThrow(errorMatching(TypeError, 'endpoints'));
    expect(() => open({ endpoints: [endpoint, endpoint] })).toThrow(errorMatching(TypeError, 'endpoints'));
  });

  it('require username and password together', () => {
    expect(() => open({ endpoints: [endpoint], username: 'root' })).toThrow(TypeError);
    expect(() => open({ endpoints: [endpoint], password: 'secret' })).toThrow(TypeError);
  });

  it('reject certificates for an endpoint that does not use TLS', () => {
    expect(() => open({ endpoints: [endpoint], tls: {} })).toThrow(errorMatching(TypeError, /tls.*https/));
    expect(() => open({ endpoints: [endpoint], tls: () => ({}) })).toThrow(
      errorMatching(TypeError, /tls.*https/),
    );
    expect(() => open({ endpoints: ['unix:///run/etcd.sock'], tls: {} })).toThrow(
      errorMatching(TypeError, /tls.*unixs/),
    );
  });

  it.each<[string, unknown]>([
    ['checkServerIdentity', { checkServerIdentity: () => new Error('not the pinned certificate') }],
    ['promise', Promise.resolve({})],
  ])('reject TLS settings that would be ignored: %s', (name, tls) => {
    expect(() => open({ endpoints: ['https://127.0.0.1:2379'], tls: tls as never })).toThrow(
      errorMatching(TypeError, name),
    );
  });

  it('reject a string as TLS settings without quoting it', () => {
    const tls = '-----BEGIN PRIVATE KEY-----hunter2' as never;
    expect(() => open({ endpoints: ['https://127.0.0.1:2379'], tls })).toThrow(
      /^(?!.*hunter2).*got a string/,
    );
  });

  it('accept an unknown TLS setting that is undefined', () => {
    const tls = { passphrase: undefined } as never;
    expect(() => open({ endpoints: ['https://127.0.0.1:2379'], tls })).not.toThrow();
  });

  it('reject certificates that cannot be parsed', () => {
    const endpoints = ['https://127.0.0.1:2379'];
    expect(() => open({ endpoints, tls: { ca: 'no certificate' } })).toThrow(
      errorMatching(TypeError, /tls.ca.*BEGIN/),
    );
    expect(() => open({ endpoints, tls: { cert: 'x', key: 'y' } })).toThrow(
      errorMatching(TypeError, /tls.cert.*BEGIN/),
    );
    const key = '-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n';
    expect(() => open({ endpoints, tls: { ca: key } })).toThrow(
      errorMatching(TypeError, /tls.ca.*PRIVATE KEY/),
    );
    const cert = key.replaceAll('PRIVATE KEY', 'CERTIFICATE');
    expect(() => open({ endpoints, tls: { ca: cert.replaceAll('\n', '\\n') } })).toThrow(
      errorMatching(TypeError, 'tls.ca'),
    );
    expect(() => open({ endpoints, tls: { cert, key: cert } })).toThrow(
      errorMatching(TypeError, /tls.key.*CERTIFICATE/),
    );
    expect(() => open({ endpoints, tls: { cert, key } })).toThrow(
      expect.objectContaining({ name: 'TypeError', cause: expect.any(Error) as unknown }),
    );
    expect(() => open({ endpoints, tls: { cert: 'x' } })).toThrow(
      errorMatching(TypeError, /tls.cert.*tls.key/),
    );
  });

  it('reject ping settings that etcd would not tolerate, and an invalid dial timeout', () => {
    const opened = (grpcOptions: Record<string, number>) => () =>
      open({ etcd3: { hosts: endpoint, grpcOptions } });
    expect(opened({ 'grpc.keepalive_time_ms': 4_999 })).toThrow(RangeError);
    expect(opened({ 'grpc.keepalive_timeout_ms': 0 })).toThrow(RangeError);
    expect(opened({ 'grpc.keepalive_timeout_ms': 1_000 })).not.toThrow();
    expect(() => open({ endpoints: [endpoint], dialTimeoutMs: Number.NaN })).toThrow(RangeError);
  });
});

describe('the etcd3 options', () => {
  it('accept hosts in the same forms as etcd3', () => {
    expect(open({ etcd3: { hosts: '127.0.0.1:2379' } }).endpoints).toEqual([endpoint]);
    expect(open({ etcd3: { hosts: [endpoint] } }).endpoints).toEqual([endpoint]);
    expect(open({ etcd3: { hosts: '127.0.0.1:2379', credentials: {} } }).endpoints).toEqual([
      'https://127.0.0.1:2379',
    ]);
  });

  it.each(['faultHandling', 'dialTimeout', 'defaultCallOptions', 'unheardOf'])(
    'reject %s with an error that names it',
    (name) => {
      expect(() => open({ etcd3: { hosts: endpoint, [name]: {} } })).toThrow(
        errorMatching(TypeError, `etcd3.${name}`),
      );
    },
  );

  it('reject auth.callOptions', () => {
    const auth = { username: 'root', password: 'secret', callOptions: {} };
    expect(() => open({ etcd3: { hosts: endpoint, auth } })).toThrow(
      errorMatching(TypeError, 'etcd3.auth.callOptions'),
    );
  });

  it('must not conflict with the top-level options', () => {
    expect(() => open({ endpoints: [endpoint], etcd3: { hosts: endpoint } })).toThrow(
      errorMatching(TypeError, /endpoints.*etcd3/),
    );
    const auth = { username: 'root', password: 'secret' };
    expect(() => open({ username: 'me', password: 'pw', etcd3: { hosts: endpoint, auth } })).toThrow(
      errorMatching(TypeError, /username.*etcd3/),
    );
  });
});
