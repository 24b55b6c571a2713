import { expect, it, onTestFinished } from 'vitest';
import { devServer } from '../../../../src/testing/index.js';
import { conclave, ConclaveProgram } from '../../conclave-program.js';

it('queue work warns once while etcd is over quota, and resumes when there is space', async () => {
  const server = await devServer();
  onTestFinished(() => server.close());
  const env = { CONCLAVE_ENDPOINTS: server.address };
  expect(await conclave(['queue', 'push', 'q', 'the value'], env)).toMatchObject({ status: 0 });
  server.engine.noSpace = true;

  await using worker = new ConclaveProgram(['queue', 'work', 'q', '--concurrency', '3', '--', 'cat'], env);
  await worker.printed('alarm disarm');
  server.engine.noSpace = false;
  await worker.printed('the value');

  expect(worker.stderr).toMatch(/^conclave: queue "q": .*over quota.*\n$/);
});
