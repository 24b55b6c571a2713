import { expect, it, vi } from 'vitest';
import { GrpcCall, type GrpcCallOptions } from '../../../src/transport/etcd/grpc-call.js';
import type { Http2Connection } from '../../../src/transport/etcd/http2.js';

it('omits the headers that have no value', () => {
  const open = vi.fn<Http2Connection['open']>();
  const options = { path: '/etcdserverpb.KV/Range', userAgent: 'test', requireLeader: false };
  new GrpcCall({ open, finish: vi.fn(), destroy: vi.fn() }, options as GrpcCallOptions, {
    message: vi.fn(),
    ended: vi.fn(),
  }).headers({ ':status': 200, 'content-type': 'application/grpc' });
  expect(Object.values(open.mock.calls[0]![0])).not.toContain(undefined);
});
