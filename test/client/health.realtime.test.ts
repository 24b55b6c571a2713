import { expect, it } from 'vitest';
import { connect } from '../../src/index.js';

// monitoring.md: probes
it('reports how long a computation blocked the event loop', async () => {
  await using conclave = await connect('memory:');
  const checking = conclave.health();
  const until = performance.now() + 100;
  while (performance.now() < until);
  expect((await checking).lagMs).toBeGreaterThan(80);
});
