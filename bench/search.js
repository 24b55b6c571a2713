// `npm run bench -- search`: the memory of a job search, and its effect on the latency of a lock.
import { execFile } from 'node:child_process';
import { setTimeout as delay } from 'node:timers/promises';
import { join } from 'node:path';
import { parseArgs, promisify } from 'node:util';
import { connect } from 'conclave';
import { machine, table } from './comparison/report.js';
import { servers } from './comparison/servers.js';
import { formatMedian, formatNumber, median, percentiles } from './comparison/statistics.js';

const cli = join(import.meta.dirname, '../dist/cli/main.js');
const printPeakMemory = `data:text/javascript,process.on('exit', () => console.log(process.resourceUsage().maxRSS))`;

export async function main(args) {
  const { tiny } = parseArgs({ args, options: { tiny: { type: 'boolean' } } }).values;
  const sizes = tiny
    ? [[100, 500]]
    : [
        [1, 500],
        [100_000, 500],
        [500, 500_000],
      ];
  const rounds = tiny ? 1 : 3;
  const rows = [['Jobs', 'Duration', 'Peak RSS', 'Lock p50 / p99 before', 'During the search']];
  const etcd = await servers.etcd();
  const conclave = await connect(etcd.address);
  try {
    for (const [jobs, bytes] of sizes)
      rows.push(await measure(conclave, etcd.address, { jobs, bytes, rounds }));
  } finally {
    await conclave.close();
    await etcd.stop();
  }
  console.log(`${machine([`etcd ${etcd.version}`])}\n\n${table(rows)}`);
}

async function measure(conclave, address, { jobs, bytes, rounds }) {
  const name = `search-${jobs}`;
  const batch = Array(Math.min(jobs, 500_000 / bytes)).fill({ value: 'x'.repeat(bytes) });
  for (let count = 0; count < jobs; count += batch.length) await conclave.queue(name).enqueueAll(batch);
  const results = [];
  for (let round = 0; round < rounds; round++) results.push(await search(conclave, address, { name, jobs }));
  const valuesOf = (figure) => results.map((result) => result[figure]);
  return [
    `${formatNumber(jobs)} of ${formatNumber(bytes)} bytes`,
    `${formatMedian(median(valuesOf('seconds')))} s`,
    `${formatMedian(median(valuesOf('peakMB')))} MB`,
    ...['before', 'during']
      .map((phase) => percentiles(valuesOf(phase)))
      .map(({ p50, p99 }) => `${formatMedian(p50)} / ${formatMedian(p99)} ms`),
  ];
}

async function search(conclave, address, { name, jobs }) {
  const before = await lockLatencies(conclave, delay(3_000));
  const command = ['queue', 'jobs', name, '--search', 'absent', '--endpoints', address];
  const startedAt = performance.now();
  const running = promisify(execFile)(process.execPath, ['--import', printPeakMemory, cli, ...command]);
  const during = await lockLatencies(conclave, running);
  const seconds = (performance.now() - startedAt) / 1_000;
  const { stdout, stderr } = await running;
  if (!stderr.replaceAll(',', '').includes(`searched ${jobs} job`))
    throw new Error(`incomplete search: ${stderr}`);
  return { seconds, peakMB: Number(stdout) / 1_024, before, during };
}

/** Acquires and releases a lock until `work` settles. */
async function lockLatencies(conclave, work) {
  const settled = Promise.allSettled([work]);
  const times = [];
  do {
    const startedAt = performance.now();
    await conclave.mutex('probe').run(() => {});
    times.push(performance.now() - startedAt);
  } while (!(await Promise.race([settled, delay(5)])));
  return times;
}
