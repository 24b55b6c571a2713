import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../../src/index.js';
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

const flow = [
  { id: 'charge', value: 'charge' },
  { id: 'ship', value: 'ship', after: ['charge'] },
];

it('queue work --until-empty exits if the remaining jobs are held behind a dead letter', async () => {
  await using server = await devServer();
  await using client = await connect({ endpoints: [server.address] });
  const queue = client.queue('q');
  await queue.enqueueFlow(flow);
  await (await queue.receive()).fail('declined');

  const args = ['queue', 'work', 'q', '--until-empty', '--', 'cat'];

  expect(await conclave(args, { CONCLAVE_ENDPOINTS: server.address })).toMatchObject({
    status: 0,
    stdout: '',
  });
  expect(await queue.get('ship')).toMatchObject({ state: 'held' });
});

it('queue retry --all does not run a job whose dependency was canceled', async () => {
  await using server = await devServer();
  await using client = await connect({ endpoints: [server.address] });
  const queue = client.queue('q');
  await queue.enqueueFlow(flow);
  await queue.cancel('charge');
  await queue.waitFor('ship');

  const retry = await conclave(['queue', 'retry', 'q', '--all'], { CONCLAVE_ENDPOINTS: server.address });
  await queue.work(() => {}, { untilEmpty: true });

  expect(retry).toMatchObject({ status: 0, stdout: expect.stringContaining('1') as unknown });
  expect(await queue.get('ship')).toMatchObject({ state: 'dead' });
});
