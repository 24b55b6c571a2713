// `npm run bench -- history`: how much history a job or a lock leaves in a real etcd.
import { setTimeout as delay } from 'node:timers/promises';
import { parseArgs } from 'node:util';
import { connect } from 'conclave';
import { machine, table } from '../comparison/report.js';
import { formatWithSpread, median } from '../comparison/statistics.js';
import { withClients } from './real.js';
import { shapeOf } from './shape.js';
import { historyShapes } from './suites.js';

/** etcd commits to its database file every 100 ms. */
const commitMs = 130;

/** @param {string[]} args */
export async function main(args) {
  const { values } = parseArgs({ args, options: { only: { type: 'string' }, tiny: { type: 'boolean' } } });
  const known = Object.keys(historyShapes);
  const names = values.only?.split(',') ?? known;
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) {
    console.error(`unknown shape ${JSON.stringify(unknown)}; expected one of: ${known.join(', ')}`);
    process.exitCode = 64;
    return;
  }
  const rows = [['Shape', 'Revisions', 'Bytes of history', 'Bytes retained']];
  let version;
  for (const name of names) {
    const rounds = [];
    for (const seed of values.tiny ? [1] : [1, 2, 3])
      rounds.push(await measure(shapeOf({ ...historyShapes[name], seed })));
    const cellOf = (figure) => {
      const result = median(rounds.map((round) => round[figure]));
      return Number.isNaN(result.value) ? '' : formatWithSpread(result);
    };
    rows.push([name, ...['revisions', 'bytes', 'retainedBytes'].map(cellOf)]);
    version = rounds[0].version;
  }
  console.log(`${machine([`etcd ${version}`])}\n\n${table(rows)}`);
}

/** Runs a fleet on a new etcd, and divides the growth of the database by the number of jobs or locks. */
function measure(shape) {
  return withClients({ shape, peer: 'conclave' }, async (clients, setup) => {
    const observer = await connect({ endpoints: [clients.server.address] });
    const { store } = observer;
    try {
      const empty = await store.maintenance.status();
      const count = await clients.request(0, { runToEnd: setup });
      const bytesBetween = (from, to) => Number(to.dbSizeInUseBytes - from.dbSizeInUseBytes) / count;
      await clients.close();
      const finished = await settledStatus(store);
      const { revision } = finished.header;

      await store.compact(revision, { physical: true });
      const compacted = await settledStatus(store);

      // The expiry of the results is part of their history.
      const { leases } = await store.lease.list();
      await Promise.allSettled(leases.map((id) => store.lease.revoke(id))); // A short lease may be gone.
      return {
        version: empty.version,
        revisions: Number(revision) / count,
        bytes: bytesBetween(empty, finished) + bytesBetween(compacted, await settledStatus(store)),
        retainedBytes: shape.resultBytes ? bytesBetween(empty, compacted) : NaN,
      };
    } finally {
      await observer.close();
    }
  });
}

/** The size in use includes freed pages until later commits release them. */
async function settledStatus(store) {
  for (let commits = 0; commits < 3; commits++) await store.put('flush', '').then(() => delay(commitMs));
  return store.maintenance.status();
}
