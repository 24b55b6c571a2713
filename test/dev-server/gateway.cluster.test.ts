import { describe, expect, it } from 'vitest';
import { devServer } from '../../src/testing/index.js';
import { Cluster } from '../support/rig/cluster.js';
import { selectVersions, skipWithout } from '../support/rig/etcd-version.js';

const [a, b, c] = ['a', 'b', 'c'].map((text) => btoa(text));
const all = { key: a, range_end: btoa('z') };
const binary = Buffer.from([0, 0xfb, 0xff]).toString('base64');
const lease = '9007199254740993'; // JavaScript rounds it
const leader = { name: c, key: btoa('c/20000000000001'), rev: 8, lease };

/** Requests that run in this order. A string is sent as it is. */
const requests: readonly (readonly [path: string, body: object | string])[] = [
  ['lease/grant', `{"ID": ${lease}, "TTL": 600}`],
  ['lease/grant', { ID: lease, TTL: '600' }],
  ['kv/put', { key: a, value: binary, lease }],
  ['kv/put', { key: b, value: '' }],
  ['kv/put', { key: a, value: c, prevKv: true, ignore_lease: true }],
  ['kv/range', { ...all, limit: 1, sort_order: 'DESCEND', sort_target: 3 }],
  ['kv/range', { ...all, revision: '2', limit: null }],
  ['kv/range', { key: b, keys_only: true }],
  ['kv/range', { key: c }],
  ['kv/range', { key: a, revision: 99 }],
  ['kv/range', ''],
  ['kv/txn', { compare: [{ key: a, target: 'VALUE', version: 1 }], failure: [{ request_range: all }] }],
  [
    'kv/txn',
    {
      compare: [{ key: a, target: 'LEASE', lease }, { key: c }],
      success: [
        { requestRange: { ...all, count_only: true } },
        { request_put: { key: c, value: a } },
        { request_txn: { success: [{ request_delete_range: { key: b, prev_kv: true } }] } },
      ],
    },
  ],
  ['kv/txn', { success: Array(129).fill({ request_range: all }) }],
  ['watch', { create_request: { ...all, start_revision: 2, filters: ['NOPUT'], prev_kv: true } }],
  ['kv/deleterange', { key: c, prev_kv: true }],
  ['kv/compaction', { revision: 3 }],
  ['lease/keepalive', { ID: lease }],
  ['kv/lease/leases', {}],
  ['lease/timetolive', { ID: 404 }],
  ['lock/lock', { name: b, lease }],
  ['election/campaign', { name: c, lease, value: a }],
  ['election/proclaim', { leader, value: b }],
  ['election/leader', { name: c }],
  ['election/resign', { leader }],
  ['lease/revoke', { ID: lease }],
  ['lease/revoke', { ID: lease }],
  ['lock/unlock', {}],
  ['auth/user/list', {}],
  ['auth/authenticate', { name: 'ada', password: 'secret' }],
];

/** Requests whose error messages come from the JSON decoder, and so differ. */
const malformed = ['{', '[]', '{"key": "?"}', '{"limit": 1.5}', '{"keys_only": "maybe"}'];

/** Identifies the server or its term. Since 3.6, etcd has an error's message only in `message`. */
const differing = new Set(['cluster_id', 'member_id', 'raft_term', 'error']);

async function post(address: string, path: string, body: object | string): Promise<readonly unknown[]> {
  const text = typeof body === 'string' ? body : JSON.stringify(body);
  const response = await fetch(`${address}/v3/${path}`, { method: 'POST', body: text });
  let received = '';
  for await (const chunk of response.body!.pipeThrough(new TextDecoderStream())) {
    received += chunk;
    if (path === 'watch' && /"events".*\n/.test(received)) break;
  }
  const lines = received.trim().split('\n');
  const withoutDiffering = (key: string, value: unknown): unknown => (differing.has(key) ? undefined : value);
  const status = response.status === 412 ? 400 : response.status; // etcd 3.4 has 412 for a failed precondition
  return [status, ...lines.map((line): unknown => JSON.parse(line, withoutDiffering))];
}

describe.each(selectVersions(['installed', '3.5', '3.7']))('beside etcd (%s)', (version) => {
  it('the JSON gateway gives the same responses', async (context) => {
    skipWithout(version)(context);
    await using cluster = await Cluster.start({ version });
    await using server = await devServer();
    const addresses = [server.address, cluster.endpoints[0]!];

    for (const [path, body] of requests) {
      const [ours, theirs] = await Promise.all(addresses.map((address) => post(address, path, body)));
      expect.soft(ours, `${path} ${JSON.stringify(body).slice(0, 99)}`).toEqual(theirs);
    }
    for (const address of addresses)
      for (const body of malformed)
        expect.soft(await post(address, 'kv/range', body), body).toMatchObject([400, { code: 3 }]);
  });
});

it('a misspelled comparison is rejected instead of replaced by its default', async () => {
  await using server = await devServer();
  const body = { compare: [{ key: a, result: 'NOT_EQUALS' }], success: [{ request_put: { key: a } }] };

  expect(await post(server.address, 'kv/txn', body)).toMatchObject([400, { code: 3 }]);
});
