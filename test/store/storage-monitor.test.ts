import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { Conclave } from '../../src/client/conclave.js';
import type { GetOp } from '../../src/store/model/operations.js';
import { TransportError } from '../../src/store/transport.js';
import { mentioning } from '../support/mentioning.js';
import { ManualRuntime } from './manual-runtime.js';
import { header, ScriptedTransport } from './scripted-transport.js';

let runtime: ManualRuntime;
let transport: ScriptedTransport;
let conclave: Conclave;
let warnings: unknown[];
let etcd: { revision: bigint; compacted: bigint; status: object | undefined };

beforeEach(() => {
  runtime = new ManualRuntime();
  transport = Object.assign(new ScriptedTransport('a'), { admin: {} });
  conclave = Conclave.over(transport, { runtime });
  warnings = [];
  vi.spyOn(process, 'emitWarning').mockImplementation((text) => void warnings.push(text));
  etcd = { revision: 100n, compacted: 50n, status: undefined };
  transport.onCall = (call) => {
    const { revision = 0n } = call.request as Partial<GetOp>;
    if (call.method === 'status' && !etcd.status)
      call.fail(new TransportError('permission-denied', 'etcdserver: permission denied'));
    else if (revision > 0n && revision < etcd.compacted)
      call.fail(new TransportError('out-of-range', 'required revision has been compacted'));
    else call.respond({ header: header(etcd.revision), kvs: [], ...etcd.status });
  };
});

afterEach(async () => {
  await conclave.close();
  vi.restoreAllMocks();
  expect(runtime.pendingTimers, 'timers left').toBe(0);
});

/** Lets the client see a new revision in each of several minutes. */
async function busyMinutes(count: number): Promise<void> {
  for (let i = 0; i < count; i++) {
    etcd.revision++;
    await conclave.store.get('k');
    await runtime.advance(60_000);
  }
}

const statusRequests = (): number => transport.calls.filter(({ method }) => method === 'status').length;

it('warns once when the database nears the quota that etcd reports', async () => {
  etcd.status = { dbSizeBytes: 79n, dbSizeQuotaBytes: 100n };
  await busyMinutes(2);
  expect(warnings).toEqual([]);
  etcd.status = { dbSizeBytes: 81n, dbSizeQuotaBytes: 100n };
  await busyMinutes(3);
  expect(warnings).toEqual([expect.stringMatching(mentioning(81, '--quota-backend-bytes'))]);
});

it.each([
  { revision: 100n, compacted: 0n, size: 30n, count: 1 },
  { revision: 100n, compacted: 0n, size: 10n, count: 0 },
  { revision: 3_000_000n, compacted: 1_000n, size: 30n, count: 1 },
  { revision: 3_000_000n, compacted: 2_500_000n, size: 30n, count: 0 },
])(
  'emits $count warnings at revision $revision, compacted at $compacted, with $size% of the quota used',
  async ({ revision, compacted, size, count }) => {
    etcd = { revision, compacted, status: { dbSizeBytes: size, dbSizeQuotaBytes: 100n } };
    await busyMinutes(3);
    expect(warnings).toEqual(Array(count).fill(expect.stringContaining('--auto-compaction-retention')));
  },
);

it('remembers a denied status request, and still warns of a long history', async () => {
  etcd.revision = 3_000_000n;
  await busyMinutes(5);
  expect(await conclave.health()).not.toHaveProperty('database');
  expect([statusRequests(), warnings.length]).toEqual([1, 1]);
});

it('does not repeat the check while nothing is written', async () => {
  etcd.status = { dbSizeBytes: 1n };
  await busyMinutes(1);
  await runtime.advance(600_000);
  expect(statusRequests()).toBe(1);
});

it('health reports the size and the quota', async () => {
  etcd.status = { dbSizeBytes: 10n, dbSizeQuotaBytes: 100n };
  expect((await conclave.health()).database).toEqual({ sizeBytes: 10, quotaBytes: 100 });
});
