// @ts-check
// A complete service that ships orders. Every replica runs this file. See README.md for how to try it.
import { createHash, timingSafeEqual } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, jobType, put, toText, UnavailableError, WaitTimeoutError } from 'conclave';
import { createUi } from 'conclave/ui';

/** @import { IncomingMessage, ServerResponse } from 'node:http' */
/** @import { Hold, JobType, Leadership } from 'conclave' */

/**
 * @typedef {object} CarrierResponses
 * @property {{ account: string }} accounts
 * @property {{ parcel: string }} parcels
 * @property {{ orders: string[], next: string }} deliveries
 * @property {{ message: string }} notifications
 * @property {object} pickups
 */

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
/** @param {string | undefined} file */
const readSecret = async (file) => (file ? (await readFile(file, 'utf8')).trim() : undefined);
const password = async () => (await readSecret(CONCLAVE_PASSWORD_FILE)) ?? '';
const tls = async () => ({
  ca: await readSecret(CONCLAVE_CA_FILE),
  cert: await readSecret(CONCLAVE_CERT_FILE),
  key: await readSecret(CONCLAVE_KEY_FILE),
});

// PID 1 of a container ignores a signal that has no handler, so handle SIGTERM during startup too.
const exit = () => process.exit(143);
process.on('SIGTERM', exit);

const conclave = await connect({
  endpoints: CONCLAVE_ENDPOINTS,
  namespace: 'shipping',
  username: CONCLAVE_USERNAME || undefined,
  password: CONCLAVE_USERNAME ? password : undefined,
  tls: CONCLAVE_CA_FILE || CONCLAVE_CERT_FILE ? tls : undefined,
  logger: console, // Quiet until something goes wrong, such as a failed job or a lost lock.
});

// The namespace is not prepended to the service's own keys, so they need a prefix.
const data = `${conclave.namespace}/app:`;

// One replica opens the account, once. All others, now and after later deploys, get the stored result.
const { account } = await conclave.once('carrier-account', ({ signal }) =>
  callCarrier('accounts', { id: 'shipping' }, signal),
);

/** @type {JobType<{ order: string, parcel: string }, { message: string }>} */
const shipped = jobType();
/** @type {JobType<{ order: string }, { message: string }>} */
const delivered = jobType();
const notifications = conclave.queue('notifications', { types: { shipped, delivered }, attempts: 5 });
const pickups = conclave.queue('pickups');
const dashboard = createUi(conclave);

/**
 * Books one parcel per order, even if several replicas receive the order at the same time.
 *
 * @param {string} order
 */
function ship(order) {
  /** @param {Hold} hold */
  const book = async (hold) => {
    const booked = await read(`${data}parcels/${order}`);
    if (booked !== undefined) return booked;
    const { parcel } = await callCarrier('parcels', { id: order, account }, hold.signal);
    await notifications.enqueue({ type: 'shipped', order, parcel }, { id: `shipped/${order}` });
    await hold.commit([put(`${data}parcels/${order}`, parcel)]); // Fenced: etcd rejects it if the lock was lost.
    return parcel;
  };
  return conclave.mutex(`orders/${order}`).run(book, { timeoutMs: 10_000 });
}

/**
 * Returns the id of the message that told the customer about the parcel, or the state of its job.
 *
 * @param {string} order
 */
async function notificationOf(order) {
  const job = await notifications.get(`shipped/${order}`);
  return job?.state === 'completed' ? job.result?.message : (job?.state ?? 'unknown');
}

/**
 * Polls the carrier for deliveries. Only the leader runs this, and the next leader resumes at the cursor.
 *
 * @param {Leadership} leadership
 */
async function trackDeliveries(leadership) {
  const { signal, stopping } = leadership;
  let cursor = (await read(`${data}delivery-cursor`)) ?? '0';
  while (!stopping.aborted) {
    const { orders, next } = await callCarrier('deliveries', { id: cursor, account }, signal);
    for (const order of orders)
      await notifications.enqueue({ type: 'delivered', order }, { id: `delivered/${order}` });
    if (next !== cursor) await leadership.commit([put(`${data}delivery-cursor`, next)]);
    cursor = next;
    await sleep(1_000, undefined, { signal: stopping });
  }
}

/**
 * Sends `id` with every request, so that the carrier can ignore one that is repeated after a crash.
 *
 * @template {keyof CarrierResponses} Path
 * @param {Path} path
 * @param {{ id: string, account?: string, text?: string }} body
 * @param {AbortSignal} signal
 * @returns {Promise<CarrierResponses[Path]>}
 */
async function callCarrier(path, body, signal) {
  const response = await fetch(`${CARRIER_URL}/${path}`, {
    method: 'POST',
    body: JSON.stringify(body),
    signal,
  });
  if (!response.ok) throw new Error(`${path} ${body.id}: the carrier responded with ${response.status}`);
  return JSON.parse(await response.text());
}

/** @param {string} key */
async function read(key) {
  const [kv] = (await conclave.store.get(key)).kvs;
  return kv && toText(kv.value);
}

async function isReady() {
  return !conclave.stopping.aborted && (await conclave.health({ timeoutMs: 1_000 })).connected;
}

/**
 * The dashboard has no authentication of its own. Without ADMIN_PASSWORD, every request is rejected.
 *
 * @param {IncomingMessage} request
 */
function isAdmin({ headers: { authorization = '' } }) {
  if (!ADMIN_PASSWORD) return false;
  /** @param {string} text */
  const digest = (text) => createHash('sha256').update(text).digest();
  const expected = `Basic ${Buffer.from(`admin:${ADMIN_PASSWORD}`).toString('base64')}`;
  return timingSafeEqual(digest(authorization), digest(expected));
}

/**
 * @param {IncomingMessage} request
 * @param {ServerResponse} response
 */
async function route(request, response) {
  const { method, url = '' } = request;
  if (url === '/live') return response.end(); // Independent of etcd, whose outage no restart would fix.
  if (url === '/ready') return response.writeHead((await isReady()) ? 200 : 503).end();
  if (url.startsWith('/admin/')) {
    if (isAdmin(request)) return dashboard.listener(request, response);
    return response.writeHead(401, { 'www-authenticate': 'Basic realm="admin"' }).end();
  }
  const [, order = '', action] = /^\/orders\/(\d{1,18})\/(\w+)$/.exec(url) ?? [];
  if (method === 'POST' && action === 'ship') return response.end(await ship(order));
  if (method === 'GET' && action === 'notification') return response.end(await notificationOf(order));
  return response.writeHead(404).end();
}

const server = createServer((request, response) => {
  route(request, response).catch((error) => {
    console.error(error);
    const isTemporary = error instanceof WaitTimeoutError || error instanceof UnavailableError;
    response.writeHead(isTemporary ? 503 : 500).end();
  });
});
server.listen(Number(PORT), () => {
  const address = server.address();
  console.log(`listening on port ${typeof address === 'object' ? address?.port : address}`);
});

async function stopServing() {
  await sleep(5_000); // /ready already fails. Keep serving until the load balancer has noticed.
  return server; // Conclave closes it once its requests have finished.
}

conclave.shutdownOnSignals({ drainTimeoutMs: 20_000, onDrain: stopServing });
process.off('SIGTERM', exit);

// Every replica declares the schedule, and each occurrence becomes one job.
await pickups.schedule('pickup', { cron: '0 16 * * 1-5', timeZone: 'Europe/Berlin' }, null);

// These calls run until the shutdown, which lets running jobs and the leader's current poll finish.
await Promise.all([
  notifications.work(
    {
      shipped: ({ id, value, signal }) =>
        callCarrier('notifications', { id, text: `Order ${value.order} is in ${value.parcel}` }, signal),
      delivered: ({ id, value, signal }) =>
        callCarrier('notifications', { id, text: `Order ${value.order} has arrived` }, signal),
    },
    { concurrency: 10 },
  ),
  pickups.work(({ id, signal }) => callCarrier('pickups', { id, account }, signal)),
  // With `onError`, a failed poll does not end the call. The replica campaigns again.
  conclave.election('tracker').lead(trackDeliveries, { drain: true, onError: console.error }),
]);
