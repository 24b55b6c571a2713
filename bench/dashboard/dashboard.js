// `npm run bench -- dashboard`: what the dashboard costs its server and etcd when etcd holds a lot of data.
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { gzipSync } from 'node:zlib';
import { formatMedian, formatNumber, median } from '../comparison/statistics.js';
import { writeResults } from '../comparison/results-file.js';
import { machine, table } from '../comparison/report.js';
import { servers } from '../comparison/servers.js';
import { DashboardServer } from './dashboard-server.js';
import { fill, value } from './fill.js';

const sizes = {
  tiny: { locks: 100, jobs: 200, rounds: 1, settleMs: 0, openMs: 500 },
  short: { locks: 10_000, jobs: 100_000, rounds: 3, settleMs: 3_000, openMs: 5_000 },
  full: { locks: 10_000, jobs: 100_000, rounds: 5, settleMs: 3_000, openMs: 5_000 },
};
const blockTargetMs = 100;
const enqueueEveryMs = 250;

const mails = { namespace: 'conclave', kind: 'queue', name: 'mails' };
const home = { view: 'home', history: true };
const lists = ['locks', 'elections', 'queues', 'groups', 'gates', 'barriers', 'rateLimiters', 'processes'];
const states = ['ready', 'grouped', 'delayed', 'held', 'running', 'dead', 'completed'];
const queuePage = (state) => ({
  view: 'queue',
  thing: mails,
  state,
  history: true,
  ...(state === 'dead' && { order: 'newest' }),
});

export async function main(args) {
  const flag = { type: 'boolean' };
  const { values } = parseArgs({ args, options: { tiny: flag, full: flag, write: flag } });
  if (values.write && (!values.full || values.tiny)) throw new Error('--write needs --full');
  const size = sizes[['tiny', 'full'].find((name) => values[name]) ?? 'short'];
  const etcd = await servers.etcd();
  const rounds = [];
  try {
    const { clients, queue } = await fill(etcd.address, size);
    try {
      for (let round = 0; round < size.rounds; round++) rounds.push(await measureRound(etcd, queue, size));
    } finally {
      await Promise.all(clients.map((client) => client.close()));
    }
  } finally {
    await etcd.stop();
  }
  const parts = {
    'dashboard machine': machine([`etcd ${etcd.version}`]),
    'dashboard requests': requestTable(rounds),
    'dashboard open pages': openPageTable(rounds),
    'dashboard sizes': sizeTable(rounds),
  };
  console.log([...Object.values(parts), verdict(rounds)].join('\n\n'));
  if (values.write) writeResults(parts);
}

/** Measures a new server process, so that its caches and its JIT compiler start cold. */
async function measureRound(etcd, queue, size) {
  const server = await DashboardServer.start(etcd.address);
  try {
    const heapBefore = await server.heapBytes();
    const requests = {};
    for (const [title, work] of requestsOf(server)) requests[title] = await server.measure(work);
    const openPages = {};
    for (const [title, request] of [
      ['Overview', home],
      ['Queue: ready', queuePage('ready')],
      ['Queue: dead', queuePage('dead')],
    ])
      openPages[title] = await measureOpenPage({ server, etcd, queue }, request, size);
    const heapBytes = (await server.heapBytes()) - heapBefore;
    const files = await Promise.all(['', 'app.js', 'style.css'].map((path) => server.text(path)));
    return { requests, openPages, heapBytes, files };
  } finally {
    await server.stop();
  }
}

/** Returns the title and the function of each request. A page that lacks its data fails the benchmark. */
function requestsOf(server) {
  let holder;
  const show = async (request, hasData = () => true) => {
    const { view, close } = await server.open(request);
    close();
    if (!hasData(view)) throw new Error(`the view for ${JSON.stringify(request)} lacks the expected data`);
    holder ??= view.first.locks.rows[0].holders[0].holder;
  };
  const showProcess = ({ name, host, pid }) =>
    show({ view: 'process', process: { name, host, pid } }, (view) => view.process.holdCount > 0);
  return [
    ['First view after startup', () => show(home, ({ first }) => first.locks.count > 0)],
    ...lists.map((view) => [`List: ${view}`, () => show({ view })]),
    ['Search by name', () => show({ ...home, search: 'orders/9' }, ({ first }) => first.locks.count > 0)],
    ['Search by job id', () => show({ ...home, search: 'dead/1' }, ({ jobs }) => jobs.length > 0)],
    ...states.map((state) => [
      `Queue: ${state}`,
      () => show(queuePage(state), ({ jobs }) => jobs.rows.length > 0),
    ]),
    ['Job', () => show({ view: 'job', thing: mails, id: 'delayed/1' }, ({ job }) => job !== undefined)],
    ['Process', () => showProcess(holder)],
    ['`/metrics`', () => server.text('metrics')],
  ];
}

/** Keeps a page open while jobs are enqueued, so that its view keeps changing. */
async function measureOpenPage({ server, etcd, queue }, request, { settleMs, openMs }) {
  let page;
  const opening = await server.measure(async () => {
    page = await server.open(request);
    await delay(settleMs);
  });
  const before = { requests: await etcd.requests(), bytes: await etcd.sentBytes() };
  const enqueues = openMs / enqueueEveryMs;
  const { elapsedMs, blockMs } = await server.measure(async () => {
    for (let i = 0; i < enqueues; i++) await Promise.all([queue.enqueue(value), delay(enqueueEveryMs)]);
  });
  const perSecond = (amount) => (1_000 * amount) / elapsedMs;
  const requests = perSecond((await etcd.requests()) - before.requests - enqueues);
  const bytes = perSecond((await etcd.sentBytes()) - before.bytes);
  page.close();
  return { blockMs: Math.max(opening.blockMs, blockMs), requests, bytes };
}

function requestTable(rounds) {
  const rows = Object.keys(rounds[0].requests).map((title) => {
    const results = rounds.map(({ requests }) => requests[title]);
    return [title, `${medianOf(results, ({ elapsedMs }) => elapsedMs)} ms`, ...blockCells(results)];
  });
  return table([['Request', 'Response time', ...blockHeadings], ...rows]);
}

function openPageTable(rounds) {
  const rows = Object.keys(rounds[0].openPages).map((title) => {
    const results = rounds.map(({ openPages }) => openPages[title]);
    const traffic = [
      medianOf(results, ({ requests }) => requests),
      medianOf(results, ({ bytes }) => bytes / 1_000),
    ];
    return [title, ...traffic, ...blockCells(results)];
  });
  return table([
    ['Open page', 'etcd requests per second', 'kB from etcd per second', ...blockHeadings],
    ...rows,
  ]);
}

function sizeTable(rounds) {
  const kilobytes = (encode) =>
    formatNumber(rounds[0].files.reduce((sum, text) => sum + encode(text).length, 0) / 1_000);
  return table([
    ['Measurement', 'Size'],
    [
      'Additional server heap after all requests',
      `${medianOf(rounds, ({ heapBytes }) => heapBytes / 1e6)} MB`,
    ],
    ['Browser download', `${kilobytes(Buffer.from)} kB (${kilobytes(gzipSync)} kB with gzip)`],
  ]);
}

const blockHeadings = ['Longest block', 'In the worst round'];

function blockCells(results) {
  const blocks = results.map(({ blockMs }) => Math.round(blockMs));
  return [`${formatMedian(median(blocks))} ms`, `${Math.max(...blocks)} ms`];
}

function verdict(rounds) {
  const results = rounds.flatMap(({ requests, openPages }) => [
    ...Object.values(requests),
    ...Object.values(openPages),
  ]);
  const longestMs = Math.round(Math.max(...results.map(({ blockMs }) => blockMs)));
  return `The longest event loop block was ${longestMs} ms, which ${longestMs <= blockTargetMs ? 'meets' : 'misses'} the target of ${blockTargetMs} ms.`;
}

function medianOf(results, valueOf) {
  return formatMedian(median(results.map(valueOf)));
}
