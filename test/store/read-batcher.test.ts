import { expect, it } from 'vitest';
import { get, type TxnOp } from '../../src/store/model/operations.js';
import { ReadBatcher } from '../../src/store/read/read-batcher.js';
import { Store } from '../../src/store/store.js';
import { ManualRuntime, settled } from './manual-runtime.js';
import { ScriptedTransport } from './scripted-transport.js';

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
