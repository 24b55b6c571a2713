import { it } from 'vitest';
import { documentedSnippets, runSnippet } from '../project/snippet-runner.js';

const application = `
import { connect } from 'conclave';
import { register } from 'prom-client';

const conclave = await connect('memory:');
await conclave.mutex('orders/42').run(async () => {});
await conclave.close();
console.log(await register.metrics());`;

const output = `...
conclave_session_losses_total{conclave_session_reason="expired"} 0
...
conclave_session_losses_total{conclave_session_reason="closed"} 1`;

// monitoring.md: observability
it('the prom-client example starts its series at 0, and counts ended sessions', async () => {
  const example = documentedSnippets().find(({ code }) => code.includes("from 'prom-client'"));
  if (!example) throw new Error('the manual has no example with prom-client');
  await runSnippet({ ...example, code: example.code + application, output });
});
