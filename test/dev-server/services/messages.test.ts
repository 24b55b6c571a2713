import { createRequire } from 'node:module';
import { join } from 'node:path';
import protobuf from 'protobufjs';
import { expect, it } from 'vitest';
import { systemRuntime } from '../../../src/base/runtime.js';
import { Engine } from '../../../src/transport/memory/engine.js';
import { servicesOf } from '../../../src/dev-server/services/all.js';

const proto = join(createRequire(import.meta.url).resolve('etcd3'), '../../proto/rpc.proto');
const root = new protobuf.Root().loadSync(proto, { keepCase: true });

const rpcs = servicesOf(new Engine({ runtime: systemRuntime }), {
  address: () => 'http://127.0.0.1:1',
  runtime: systemRuntime,
  progressNotifyMs: 1,
  fragmentBytes: 1,
});

/** Fields added in 3.5 and 3.6, which the proto files of `etcd3` lack. */
const newer = new Set(['authRevision', 'hash_revision', 'storageVersion', 'dbSizeQuota']);

const etcdRpcs = rpcs.filter(({ path }) => path.startsWith('/etcdserverpb.'));
const known = etcdRpcs.flatMap((rpc) => {
  const [, service = '', method = ''] = rpc.path.split('/');
  const definition = root.lookupService(service).methods[method];
  definition?.resolve();
  return definition ? [{ rpc, definition }] : [];
});

it('defines every RPC in the proto files of etcd3', () => {
  const paths = ['KV', 'Watch', 'Lease', 'Cluster', 'Maintenance', 'Auth'].flatMap((service) =>
    Object.keys(root.lookupService(`etcdserverpb.${service}`).methods).map(
      (method) => `/etcdserverpb.${service}/${method}`,
    ),
  );
  expect(etcdRpcs.map(({ path }) => path)).toEqual(expect.arrayContaining(paths));
});

it.each(known)("uses etcd's field numbers for $rpc.path", ({ rpc, definition }) => {
  const { resolvedRequestType, resolvedResponseType } = definition;
  for (const [message, type] of [
    [rpc.request, resolvedRequestType],
    [rpc.response, resolvedResponseType],
  ] as const)
    for (const [name, { number }] of Object.entries(message.fields))
      if (!newer.has(name)) expect([name, number]).toEqual([name, type?.fields[name]?.id]);
});

it('defines every JSON gateway path', () => {
  const paths = known.flatMap(({ definition }) => definition.options?.['(google.api.http).post'] as string);
  expect(etcdRpcs.flatMap(({ httpPaths }) => httpPaths)).toEqual(expect.arrayContaining(paths));
});
