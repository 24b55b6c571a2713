// A client process for testing the rig. It sends heartbeats, queries members, sends packets and reports the
// packets that it receives. It talks to its parent over IPC: a request `{ id, request }` gets the response
// `{ id, response }`, while packets and heartbeats are reported unprompted.
import { createSocket } from 'node:dgram';
import { request } from 'node:http';
import { setTimeout as delay } from 'node:timers/promises';

const now = () => Number(process.hrtime.bigint() / 1_000n) / 1_000; // a clock that all processes share
const packets = createSocket({ type: 'udp4', recvBufferSize: 2 ** 20 });
packets.bind(Number(process.argv[2]));
packets.on('message', (text) => {
  const { batch, at } = JSON.parse(text.toString());
  process.send?.({ packet: { batch, lateMs: now() - at } });
});
setInterval(() => process.send?.({ beat: now() }), 20);

process.on('message', async (/** @type {{ id: number, request: any }} */ { id, request }) => {
  process.send?.({ id, response: request.endpoint ? await read(request) : await send(request) });
});
process.on('disconnect', () => process.exit());

/**
 * Sends packets to another probe process. Resolves when all are sent.
 * @param {{ to: string, batch: string, count: number }} request
 */
async function send({ to, batch, count }) {
  for (let sent = 0; sent < count; sent++) {
    packets.send(JSON.stringify({ batch, at: now() }), 9_000, to);
    await delay(1);
  }
}

/**
 * Sends a put, or a serializable read, which any member can serve locally.
 * @param {{ endpoint: string, timeoutMs: number, put?: string }} request
 */
function read({ endpoint, timeoutMs, put }) {
  const base64 = (/** @type {string} */ text) => Buffer.from(text).toString('base64');
  const [path, body] = put
    ? ['kv/put', { key: base64(put), value: '' }]
    : ['kv/range', { key: 'AA==', serializable: true }];
  return new Promise((resolve) => {
    const signal = AbortSignal.timeout(timeoutMs);
    const call = request(
      new URL(`/v3/${path}`, endpoint),
      { method: 'POST', agent: false, signal },
      (response) => {
        response.resume();
        response.on('error', () => resolve('cut'));
        response.on('end', () =>
          resolve(response.statusCode === 200 ? 'responded' : `status ${response.statusCode}`),
        );
      },
    );
    call.on('error', (error) =>
      resolve(error.name === 'AbortError' || error.name === 'TimeoutError' ? 'silence' : 'cut'),
    );
    call.end(JSON.stringify(body));
  });
}
