import { expect, it } from 'vitest';
import { get, type TxnOp } from '../../../src/store/model/operations.js';
import { ReadBatcher } from '../../../src/store/read/read-batcher.js';
import { Store } from '../../../src/store/store.js';
import { World } from '../../../src/testing/index.js';
import { ManualRuntime, settled } from '../manual-runtime.js';
import { ScriptedTransport } from '../scripted-transport.js';

it('a backlog of reads is sent as one transaction per event loop turn, in FIFO order', async () => {
  const turns: (() => void)[] = [];
  const runtime = Object.assign(new ManualRuntime(), {
    afterArrivals: (callback: () => void) => void turns.push(callback),
  });
  const transport = new ScriptedTransport('a');
  transport.onCall = (call) => {
    const { then } = call.request as TxnOp;
    call.respond({
      succeeded: true,
      responses: then.map(() => ({ kind: 'get', kvs: [], more: false, count: 0 })),
    });
  };
  const store = new Store(transport, { runtime });
  const reads = new ReadBatcher(store, runtime);
  const responded: number[] = [];
  for (let i = 0; i < 100; i++) {
    const ops = [get(`a${i}`), get(`b${i}`), get(`c${i}`)];
    void reads.read(ops).then(({ results }) => responded.push(i + results.length - ops.length));
  }

  const sent: number[] = [];
  for (let turn = turns.shift(); turn; turn = turns.shift()) {
    turn();
    await settled();
    sent.push(transport.calls.length);
  }

  expect(sent).toEqual([1, 2, 3]); // at most 120 reads each
  expect(responded).toEqual(Array.from({ length: 100 }, (_, i) => i));
  await store.close();
});

it('batches stay flat under a lower --max-txn-ops', async () => {
  await using world = await World.open();
  world.engine.maxTxnOps = 32;
  const client = await world.client();
  const turns: (() => void)[] = [];
  const runtime = Object.assign(new ManualRuntime(), {
    afterArrivals: (callback: () => void) => void turns.push(callback),
  });
  const ops = Array.from({ length: 40 }, (_, i) => get(`${i}`));
  await client.store.txn({ then: ops }); // reveals the limit
  const before = world.calls(client).length;
  const reads = new ReadBatcher(client.store, runtime);

  const readings = ops.map((op) => reads.read([op]));
  for (const turn of turns) turn();
  await Promise.all(readings);

  const sent = world.calls(client).slice(before);
  expect(sent.map(({ request }) => (request as TxnOp).then)).toEqual([ops.slice(0, 32), ops.slice(32)]);
});
