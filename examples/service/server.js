// A complete service that ships orders. Every replica runs this file. See README.md for how to try it.
import { createHash, timingSafeEqual } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, put, toText, UnavailableError, WaitTimeoutError } from 'conclave';
import { createUi } from 'conclave/ui';

const {
  CONCLAVE_ENDPOINTS = 'http://127.0.0.1:2379',
  CONCLAVE_USERNAME,
  CONCLAVE_PASSWORD_FILE,
  CONCLAVE_CA_FILE,
  CONCLAVE_CERT_FILE,
  CONCLAVE_KEY_FILE,
  CARRIER_URL = 'http://127.0.0.1:9000',
  PORT = '8080',
  ADMIN_PASSWORD,
} = process.env;

// Conclave calls these functions at every login and connection, so rotating the files needs no restart.
const readSecret = async (file) => (file ? (await readFile(file, 'utf8')).trim() : undefined);
const password = () => readSecret(CONCLAVE_PASSWORD_FILE);
const tls = async () => ({
  ca: await readSecret(CONCLAVE_CA_FILE),
  cert: await readSecret(CONCLAVE_CERT_FILE),
  key: await readSecret(CONCLAVE_KEY_FILE),
});

const conclave = await connect({
  endpoints: CONCLAVE_ENDPOINTS,
  namespace: 'shipping',
  ...(CONCLAVE_USERNAME && { username: CONCLAVE_USERNAME, password }),
  ...((CONCLAVE_CA_FILE || CONCLAVE_CERT_FILE) && { tls }),
});
const notifications = conclave.queue('notifications', { attempts: 5 });
const pickups = conclave.queue('pickups');
const dashboard = createUi(conclave);

/** Books one parcel per order, even if several replicas receive the order at the same time. */
function ship(order) {
  const book = async (hold) => {
    const booked = await read(`parcels/${order}`);
    if (booked !== undefined) return booked;
    const { parcel } = await callCarrier('parcels', order, hold.signal);
    await notifications.enqueue(null, { id: `shipped/${order}` });
    await hold.commit([put(`parcels/${order}`, parcel)]); // Fenced: etcd rejects it if the lock was lost.
    return parcel;
  };
  return conclave.mutex(`orders/${order}`).run(book, { timeoutMs: 10_000 });
}

/** Polls the carrier for deliveries. Only the leader runs this, and the next leader resumes at the cursor. */
async function trackDeliveries(leadership) {
  const { signal, stopping } = leadership;
  let cursor = (await read('deliveries/cursor')) ?? '0';
  while (!stopping.aborted) {
    const { orders, next } = await callCarrier('deliveries', cursor, signal);
    for (const order of orders) await notifications.enqueue(null, { id: `delivered/${order}` });
    if (next !== cursor) await leadership.commit([put('deliveries/cursor', next)]);
    cursor = next;
    await sleep(1_000, undefined, { signal: stopping });
  }
}

/** Sends `id` with every request, so that the carrier can ignore one that is repeated after a crash. */
async function callCarrier(path, id, signal) {
  const response = await fetch(`${CARRIER_URL}/${path}`, {
    method: 'POST',
    body: JSON.stringify({ id }),
    signal,
  });
  if (!response.ok) throw new Error(`${path} ${id}: the carrier responded with ${response.status}`);
  return response.json();
}

async function read(key) {
  const { kvs } = await conclave.store.get(key);
  return kvs.length > 0 ? toText(kvs[0].value) : undefined;
}

async function isReady() {
  return !conclave.stopping.aborted && (await conclave.health({ timeoutMs: 1_000 })).connected;
}

/** The dashboard has no authentication of its own. Without ADMIN_PASSWORD, every request is rejected. */
function isAdmin({ headers: { authorization = '' } }) {
  if (!ADMIN_PASSWORD) return false;
  const digest = (text) => createHash('sha256').update(text).digest();
  const expected = `Basic ${Buffer.from(`admin:${ADMIN_PASSWORD}`).toString('base64')}`;
  return timingSafeEqual(digest(authorization), digest(expected));
}

async function route(request, response) {
  const { method, url } = request;
  if (url === '/live') return response.end(); // Independent of etcd, whose outage no restart would fix.
  if (url === '/ready') return response.writeHead((await isReady()) ? 200 : 503).end();
  if (url.startsWith('/admin/')) {
    if (isAdmin(request)) return dashboard.listener(request, response);
    return response.writeHead(401, { 'www-authenticate': 'Basic realm="admin"' }).end();
  }
  const order = /^\/orders\/(\d{1,18})\/ship$/.exec(url)?.[1];
  if (method === 'POST' && order !== undefined) return response.end(await ship(order));
  return response.writeHead(404).end();
}

const server = createServer((request, response) => {
  route(request, response).catch((error) => {
    console.error(error);
    const isTemporary = error instanceof WaitTimeoutError || error instanceof UnavailableError;
    response.writeHead(isTemporary ? 503 : 500).end();
  });
});
server.listen(Number(PORT), () => console.log(`listening on port ${server.address().port}`));

async function stopServing() {
  await sleep(5_000); // /ready already fails. Keep serving until the load balancer has noticed.
  return server; // Conclave closes it once its requests have finished.
}

conclave.shutdownOnSignals({ drainTimeoutMs: 20_000, onDrain: stopServing });

// Every replica declares the schedule, and each occurrence becomes one job.
await pickups.schedule('pickup', { cron: '0 16 * * 1-5', timeZone: 'Europe/Berlin' }, null);

// These calls run until the shutdown, which lets running jobs and the leader's current poll finish.
const onError = (error) => console.error(error);
await Promise.all([
  notifications.work(({ id, signal }) => callCarrier('notifications', id, signal), {
    concurrency: 10,
    onError,
  }),
  pickups.work(({ id, signal }) => callCarrier('pickups', id, signal), { onError }),
  conclave.election('tracker').lead(trackDeliveries, { drain: true, onError }),
]);
