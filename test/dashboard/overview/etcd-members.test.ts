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

it('reports the alarms and the members that are down, and does not repeat the request, if etcd reports its status only to root', async () => {
  const status = vi.fn().mockRejectedValue(new TransportError('permission-denied', 'permission denied'));
  const unary = vi
    .fn()
    .mockResolvedValueOnce({ header: { memberId: 1n } })
    .mockRejectedValue(new TransportError('unavailable', 'refused'));
  const store = {
    endpoints: ['one:2379'],
    runtime: { now: () => 0, setTimer: () => ({ cancel: () => {} }) },
    context: { transport: { unary } },
    cluster: { list: async () => ({ members: [{ id: 1n, name: 'one', clientUrls: [] }] }) },
    maintenance: { status, alarms: async () => ({ alarms: [{ type: 'nospace' }] }) },
  } as unknown as Store;
  const before = await readEtcdState(store, unknownEtcd);
  expect(before.members).toEqual([{ name: 'one', address: 'one:2379', isLeader: false }]);
  const state = await readEtcdState(store, before);
  expect(state).toMatchObject({ members: [{ name: 'one', error: 'unreachable' }], alarms: ['nospace'] });
  expect(status).toHaveBeenCalledOnce();
});
