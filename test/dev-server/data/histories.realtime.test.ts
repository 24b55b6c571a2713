import { expect, it } from 'vitest';
import { Engine } from '../../../src/transport/memory/engine.js';
import type { Data } from '../../../src/dev-server/data/open-data.js';
import { type Calls, type Method, TransportError } from '../../../src/store/transport.js';
import { comparable, plain } from '../../transport/memory/plain.js';
import { Random } from '../../transport/memory/random.js';
import { RandomOperations, leases } from '../../transport/memory/random-operations.js';
import { ManualRuntime } from '../../support/fixtures/manual-runtime.js';
import { Files, type HistoryLimits, stateOf } from './files.js';

const seeds = Array.from({ length: 6 }, (_, i) => i + 1);
const allLimits: HistoryLimits[] = [{}, { keptRevisions: 50 }, { maxHistoryBytes: 20_000 }];

it.each(seeds)(
  'responds like an engine that never stopped, regardless of when it restarts: seed %d',
  async (seed) => {
    await using files = await Files.create();
    const random = new Random(seed);
    const operations = new RandomOperations(random);
    const limits = allLimits[seed % allLimits.length];
    const steady = new Engine({ runtime: new ManualRuntime(), ...limits });
    let data: Data = await files.open(files.path, limits);

    const both = <M extends Method>(method: M, request: Calls[M]['request']): void => {
      const [expected, actual] = [steady, data.engine].map((engine) => responseOf(engine, method, request));
      expect(plain(comparable(request, actual!)), method).toBe(plain(comparable(request, expected!)));
    };
    for (let step = 0; step < 600; step++) {
      const id = random.pick(leases);
      switch (
        random.weighted({
          put: 30,
          txn: 20,
          remove: 5,
          get: 20,
          compact: 1,
          grant: 5,
          revoke: 2,
          keys: 5,
          restart: 1,
        })
      ) {
        case 'put':
          both('put', operations.put());
          break;
        case 'txn':
          both('txn', operations.txn());
          break;
        case 'remove':
          both('remove', operations.remove());
          break;
        case 'get':
          both('get', operations.get());
          break;
        case 'compact':
          operations.compacted = operations.nearRevision();
          both('compact', { revision: operations.compacted, physical: false });
          break;
        case 'grant':
          both('leaseGrant', { id, ttlSeconds: 3600 });
          break;
        case 'revoke':
          both('leaseRevoke', { id });
          break;
        case 'keys':
          both('leaseTimeToLive', { id, keys: true });
          break;
        case 'restart':
          await data.close();
          data = await files.open(files.path, limits);
          expect(stateOf(data.engine)).toBe(stateOf(steady));
      }
      operations.revision = steady.execute('status', {}).header.revision;
    }
    steady.close();
  },
);

function responseOf<M extends Method>(
  engine: Engine,
  method: M,
  request: Calls[M]['request'],
): Calls[M]['response'] | TransportError {
  try {
    return engine.execute(method, request);
  } catch (error) {
    if (error instanceof TransportError) return error;
    throw error;
  }
}
