import { expect, it, vi } from 'vitest';
import { UnavailableError } from '../../../src/index.js';
import { readEtcdState, unknownEtcd } from '../../../src/dashboard/overview/etcd-members.js';
import type { Store } from '../../../src/store/store.js';
import { TransportError } from '../../../src/store/transport.js';

it('does not report a member as down because its own first request was slow', async () => {
  const status = vi
    .fn()
    .mockRejectedValueOnce(new UnavailableError('too late'))
    .mockResolvedValue({ header: { memberId: 1n }, leader: 1n, version: '3.6.14', dbSizeBytes: 1n });
  const store = {
    endpoints: ['one:2379'],
    runtime: { now: () => 0 },
    cluster: { list: async () => ({ members: [{ id: 1n, name: 'one', clientUrls: [] }] }) },
    maintenance: { status, alarms: async () => ({ alarms: [] }) },
    identity: { isOther: () => false },
  } as unknown as Store;
  expect(await readEtcdState(store, unknownEtcd)).toMatchObject({
    members: [{ name: 'one', isLeader: true }],
  });
});

it('reports the alarms, and does not repeat the request, if etcd reports its status only to root', async () => {
  const status = vi.fn().mockRejectedValue(new TransportError('permission-denied', 'permission denied'));
  const store = {
    endpoints: ['one:2379'],
    runtime: { now: () => 0 },
    cluster: { list: async () => ({ members: [] }) },
    maintenance: { status, alarms: async () => ({ alarms: [{ type: 'nospace' }] }) },
  } as unknown as Store;
  const state = await readEtcdState(store, await readEtcdState(store, unknownEtcd));
  expect(state).toMatchObject({ members: [], alarms: ['nospace'] });
  expect(status).toHaveBeenCalledOnce();
});
