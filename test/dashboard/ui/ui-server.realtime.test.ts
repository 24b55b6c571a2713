import { once } from 'node:events';
import { get, type IncomingMessage, request } from 'node:http';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/index.js';
import { serveUi, type UiServerOptions } from '../../../src/dashboard/ui/ui-server.js';

const token = '0123456789abcdef';

async function serve(options: Partial<UiServerOptions> = {}): Promise<string> {
  const conclave = await connect('memory:');
  const server = await serveUi(conclave, { host: '127.0.0.1', port: 0, ...options });
  onTestFinished(() => server.close().then(() => conclave.close()));
  return server.url;
}

/** Uses `http.get` because `fetch` sets the Host header itself. */
async function statusOf(url: string, headers: Record<string, string> = {}): Promise<number | undefined> {
  const [response] = (await once(get(url, { headers }), 'response')) as [IncomingMessage];
  return response.destroy().statusCode;
}

it.each([
  ['localhost:9000', 200],
  ['[::1]:8379', 200],
  ['shop.example', 403],
  ['127.0.0.1.shop.example', 403],
])('without a token, responds to a request for host %s with %i', async (host, status) => {
  expect(await statusOf(`${await serve()}metrics`, { host })).toBe(status);
});

it('with a token, serves the dashboard to everyone but data only to requests with the token', async () => {
  const url = await serve({ token });
  expect(await statusOf(url, { host: 'shop.example' })).toBe(200);
  for (const path of ['metrics', 'live', 'do', 'below/metrics', '/metrics']) {
    expect(await statusOf(url + path)).toBe(401);
    expect(await statusOf(url + path, { authorization: `Bearer ${token}0` })).toBe(401);
  }
  expect(await statusOf(`${url}metrics`, { authorization: `Bearer ${token}` })).toBe(200);
});

it('with open metrics, serves only them without the token, and only for a loopback host', async () => {
  const url = await serve({ token, hasOpenMetrics: true });
  expect(await statusOf(`${url}metrics`)).toBe(200);
  expect(await statusOf(`${url}metrics`, { host: 'shop.example' })).toBe(401);
  for (const path of ['live', 'do', 'metrics/live']) expect(await statusOf(url + path)).toBe(401);
});

it('responds with 413 before an oversized body is complete, and keeps serving', async () => {
  const url = await serve({ allowChanges: true });
  const upload = request(`${url}do`, { method: 'POST', headers: { 'x-conclave': '1' } });
  onTestFinished(() => void upload.destroy());
  upload.on('error', () => {}).write(Buffer.alloc(100 * 65_536, ' '));

  const [response] = (await once(upload, 'response')) as [IncomingMessage];

  expect([response.statusCode, await statusOf(url)]).toEqual([413, 200]);
});
