// Prints the figures of fleets, one row at a time.

/** The heading and the meaning of each figure. */
const columns = {
  idealPerSecond: ['ideal/s', 'the rate of arrivals, or else the capacity'],
  perSecond: ['got/s', 'jobs started per second'],
  percentOfIdeal: [
    '% ideal',
    'starts per arrival or token, or else the time that slots or permits are in use',
  ],
  p50Ms: ['p50 ms', 'from the call or the due time to the start; it keeps growing if the fleet falls behind'],
  p99Ms: ['p99 ms', 'the 99th percentile of that time'],
  roundTrips: [
    'trips',
    "the median delay in round trips, once a job's backoff and the previous job of its group are over",
  ],
  nearPercent: ['near %', 'the jobs of the nearest fifth of the workers, in percent of an equal share'],
  farPercent: ['far %', 'the jobs of the farthest fifth'],
  leastPercent: [
    'least %',
    'the handler time of the least busy worker, in percent of its share by concurrency',
  ],
  unused: ['unused', 'workers that started no job'],
  requests: ['requests', 'requests to etcd per job'],
  events: ['events', 'watch events per job'],
  watches: ['watches', 'watches created per job'],
  cost: ['cost', 'requests + 0.68 × watches + 0.063 × events; a job needs 3 unless it shares requests'],
  kB: ['kB', 'data sent to etcd per job'],
  walked: ['walked', 'keys that etcd walks per job, including deleted keys'],
  serverCpuMs: ['srv ms', 'CPU time per job of the server, or of all members together'],
  clientCpuMs: ['cli ms', 'CPU time per job of all workers and producers'],
  loopPercent: ['loop %', 'the use of the event loop that all clients share; near 100, it limited the row'],
  faults: ['faults', 'errors, repeated starts and violations of FIFO order or of the limits of groups'],
};
const cellWidth = 9;

export class Table {
  #labelWidth;
  /** The first row determines the columns. */
  #names;

  /** @param {string[]} labels the labels of all rows */
  constructor(labels) {
    this.#labelWidth = Math.max(...labels.map(({ length }) => length));
  }

  printRow(label, figures) {
    if (this.#names === undefined) {
      this.#names = Object.keys(columns).filter((name) => name in figures);
      this.#print('', (name) => columns[name][0]);
    }
    this.#print(label, (name) => format(figures[name]));
  }

  #print(label, cellOf) {
    const cells = this.#names.map((name) => cellOf(name).padStart(cellWidth));
    console.log(label.padEnd(this.#labelWidth) + cells.join(''));
  }
}

export const legend = Object.values(columns)
  .map(([heading, meaning]) => `  ${heading.padEnd(cellWidth)} ${meaning}`)
  .join('\n');

function format(number) {
  if (!Number.isFinite(number)) return '-';
  return number.toFixed(number < 10 && !Number.isInteger(number) ? 1 : 0);
}
