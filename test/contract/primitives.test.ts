import { setImmediate as nextTurn } from 'node:timers/promises';
import { Engine } from '../../src/transport/memory/engine.js';
import { MemoryTransport } from '../../src/transport/memory/transport.js';
import { primitivesContract } from './primitives.contract.js';

primitivesContract({
  transport: (runtime) => new MemoryTransport(new Engine({ runtime })),
  pause: () => nextTurn(),
  watchLagMs: 0,
});
