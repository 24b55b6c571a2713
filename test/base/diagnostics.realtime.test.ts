import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { setImmediate as turn, setTimeout as delay } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, it } from 'vitest';

import { report } from '../../src/base/diagnostics.js';

it('a subscriber receives events after the channel had no subscribers for a while', async () => {
  setFlagsFromString('--expose-gc');
  const collectGarbage = runInNewContext('gc') as () => void;
  const received: number[] = [];
  for (let lagMs = 0; lagMs < 20; lagMs++) {
    const listener = (message: unknown): void => void received.push((message as { lagMs: number }).lagMs);
    subscribe('conclave:event-loop-lag', listener);
    await delay(1); // lets finalizers run for the previous garbage collection
    report('conclave:event-loop-lag', () => ({ lagMs }));
    unsubscribe('conclave:event-loop-lag', listener);
    await turn();
    collectGarbage();
  }
  expect(received).toEqual(Array.from({ length: 20 }, (_, i) => i));
});
