import { toText } from '../../../../src/base/bytes.js';
import { systemRuntime } from '../../../../src/base/runtime.js';
import { EtcdTransport } from '../../../../src/transport/etcd/transport.js';
import { Conclave, type Delivery } from '../../../../src/index.js';
import type { Op, TxnOp } from '../../../../src/store/model/operations.js';
import { Random } from '../../../../src/testing/random.js';
import { lifetimesOf, lifetimesDirectlyUnder } from '../../history/lifetimes.js';
import { LossyTransport } from '../../../support/rig/lossy-transport.js';
import { range } from '../nemesis/targets.js';
import { Rig } from '../rig/rig.js';
import { Recorder } from '../recorder.js';
import { namespace } from '../testbed.js';
import type { Scenario } from './scenario.js';
import { until } from './until.js';

const producers = 2;
const workers = 3;
const queueName = 'q';
const share = 0.05;
const bodies = `${namespace}/queue/${queueName}/job/`;

// guarantees.md: enqueue-once
export const lossyQueue: Scenario = {
  number: 23,
  title:
    'A queue loses 5% of the responses to enqueues and acks: each job is enqueued once and processed once',
  suite: 'standard',
  needs: [],
  /** The number of jobs. */
  repetitions: { full: 2_000, tenth: 200 },
  async run(report, repetitions) {
    await using rig = await Rig.start({ tier: 'loopback', clients: 1 });
    await using recorder = new Recorder(rig.endpoints);
    const random = new Random(report.seed);
    const transports = range(producers + workers).map((slot) => {
      const { endpoints } = rig;
      const inner = new EtcdTransport({ endpoints, runtime: systemRuntime, dialTimeoutMs: 20_000 });
      return new LossyTransport(inner, { random: random.split(slot), share, kindOf });
    });
    const clients = transports.map((transport) =>
      Conclave.over(transport, { runtime: systemRuntime, namespace, sessionTtlMs: 60_000 }),
    );
    const stop = new AbortController();
    const handled: string[] = [];
    const errors: unknown[] = [];
    const handle = async ({ id }: Delivery): Promise<void> => void handled.push(id);
    const onError = (error: unknown): void => void errors.push(error);
    const working = clients
      .slice(producers)
      .map((each) => each.queue(queueName).work(handle, { concurrency: 4, signal: stop.signal, onError }));
    const produced = await Promise.all(
      clients.slice(0, producers).map((each, i) => produce(each, i, repetitions / producers)),
    );
    const queue = clients[0]?.queue(queueName);
    await until('all jobs are done', async () => {
      const state = await queue?.inspect();
      return state && state.ready + state.running.length === 0;
    });
    stop.abort();
    await Promise.all(working);
    await recorder.catchUp();
    const jobs = lifetimesDirectlyUnder(lifetimesOf(recorder.changes), bodies);
    const lost = (kind: string): number => transports.reduce((sum, each) => sum + (each.lost[kind] ?? 0), 0);
    report.figure('responses lost', `${lost('enqueue')} to an enqueue, ${lost('ack')} to an ack`);
    report.figure(
      'enqueues retried',
      produced.reduce((sum, { again }) => sum + again, 0),
    );
    report.figure('jobs', `${jobs.length} put, ${handled.length} deliveries`);
    for (const kind of ['enqueue', 'ack'])
      report.expect(lost(kind) > 0, `inconclusive: no response to an ${kind} was lost`);
    const ids = new Set(jobs.map(({ key }) => key));
    report.expect(
      jobs.length === repetitions && ids.size === repetitions,
      `${jobs.length} jobs, ${ids.size} ids, of ${repetitions}`,
    );
    report.expect(
      jobs.every(({ deleteRevision }) => deleteRevision < Infinity),
      'a job was not done',
    );
    // No worker crashed, so no job may be redelivered.
    report.expect(handled.length === repetitions, `${handled.length} deliveries of ${repetitions} jobs`);
    report.expect(errors.length === 0, `an ack was not settled: ${String(errors[0])}`);
    const wrong = produced.reduce((sum, each) => sum + each.wrong, 0);
    report.expect(wrong === 0, `${wrong} enqueues with an existing id reported that they created a job`);
    await Promise.all(clients.map((each) => each.close()));
  },
};

/** Enqueues each job with an id, retries until a response arrives, and then enqueues the job once more. */
async function produce(
  conclave: Conclave,
  producer: number,
  count: number,
): Promise<{ readonly again: number; readonly wrong: number }> {
  const queue = conclave.queue(queueName);
  let [again, wrong] = [0, 0];
  for (let i = 0; i < count; i++) {
    const id = `${producer}-${i}`;
    while ((await queue.enqueue(id, { id }).catch(() => undefined)) === undefined) again++;
    const repeated = await queue.enqueue(id, { id }).catch(() => undefined);
    if (repeated?.created === true) wrong++;
  }
  return { again, wrong };
}

/** Classifies a transaction: an enqueue writes a job body, and an ack deletes it. */
function kindOf(request: TxnOp): string | undefined {
  const kinds = new Set(
    opsIn(request)
      .filter((op) => toText(op.kind === 'put' ? op.key : op.range.key).startsWith(bodies))
      .map(({ kind }) => kind),
  );
  if (kinds.has('put')) return 'enqueue';
  return kinds.has('remove') ? 'ack' : undefined;
}

function opsIn({ then, else: otherwise }: TxnOp): Exclude<Op, { kind: 'txn' }>[] {
  return [...then, ...otherwise].flatMap((op) => (op.kind === 'txn' ? opsIn(op) : [op]));
}
