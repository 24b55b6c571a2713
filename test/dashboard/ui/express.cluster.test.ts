import { once } from 'node:events';
import { createServer, type RequestListener } from 'node:http';
import { createRequire } from 'node:module';
import type { AddressInfo } from 'node:net';
import { beforeAll, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/index.js';
import { createUi } from '../../../src/dashboard/ui/index.js';
import { fromNpm, installTimeoutMs } from '../../support/rig/packages.js';

interface Express {
  (): RequestListener & { use(path: string, ...handlers: unknown[]): void };
  json(): unknown;
}

let express: Express;

beforeAll(async () => {
  express = createRequire(`${await fromNpm('express@5')}/`)('express') as Express;
}, installTimeoutMs);

it('works when mounted under an Express path, after Express has parsed the body', async () => {
  await using conclave = await connect('memory:');
  await using ui = createUi(conclave, { allowChanges: true });
  const app = express();
  app.use('/admin/conclave', express.json(), ui.listener);
  const server = createServer(app).listen(0, '127.0.0.1');
  onTestFinished(() => server.close().closeAllConnections());
  await once(server, 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/admin/conclave`;

  expect(await fetch(url)).toMatchObject({ status: 200, url: `${url}/` });
  const response = await fetch(`${url}/do`, {
    method: 'POST',
    headers: { 'content-type': 'application/json', 'x-conclave': '1' },
    body: JSON.stringify({ do: 'pause', thing: { namespace: 'shop', kind: 'queue', name: 'mails' } }),
  });
  expect(await response.json()).toEqual({ text: expect.stringContaining('mails') as string });
});
