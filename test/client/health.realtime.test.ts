import { expect, it } from 'vitest';
import { connect } from '../../src/index.js';

// monitoring.md: probes
it('reports how long a computation blocked the event loop', async () => {
  await using conclave = await connect('memory:');
  const asked = conclave.health();
  const until = performance.now() + 100;
  while (performance.now() < until);
  expect((await asked).lagMs).toBeGreaterThan(80);
});
