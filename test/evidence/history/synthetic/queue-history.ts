import type { Facts } from '../record.js';
import { type SyntheticHistory, HistoryBuilder } from './history-builder.js';

export interface QueueHistoryOptions {
  readonly seed: number;
  readonly jobs: number;
  /**
   * The fraction of calls whose outcome is unknown.
   *
   * @default 0
   */
  readonly unknown?: number;
  /**
   * The fraction of deliveries that end because the worker's session is lost.
   *
   * @default 0
   */
  readonly losses?: number;
}

const queue = 'conclave/queue/q/';

/**
 * Generates a history in which two producers and three workers use the queue `q` in the namespace `conclave`
 * until all jobs are done.
 */
export function queueHistory({ seed, jobs, unknown = 0, losses = 0 }: QueueHistoryOptions): SyntheticHistory {
  const builder = new HistoryBuilder(seed);
  const { random } = builder;
  const ready: { readonly id: string; readonly attempt: number }[] = [];
  let created = 0;
  let done = 0;
  let leases = 0;
  const respond = (id: string, output: Facts): boolean => {
    const isKnown = random.next() >= unknown;
    builder.return(id, isKnown ? 'ok' : 'unknown', isKnown ? output : {});
    return isKnown;
  };

  const produce = (client: string): void => {
    if (created === jobs) return;
    const id = `j${created++}`;
    const call = builder.invoke(client, 'enqueue', 'q', { id, idempotent: true });
    builder.later(1, () => {
      builder.put(`${queue}job/${id}`, { v: 1 });
      ready.push({ id, attempt: 1 });
      builder.later(1, () => respond(call, { id, created: true }));
      builder.later(4, () => produce(client));
    });
  };

  const work = (client: string, lease: string): void => {
    if (done === jobs) return;
    const call = builder.invoke(client, 'receive', 'q');
    builder.later(1, () => {
      const job = ready.shift();
      if (!job) {
        builder.return(call, 'ok');
        return builder.later(5, () => work(client, lease));
      }
      const claim = `${queue}active/${job.id}/${lease}-${builder.revision}`;
      const token = builder.put(claim, { v: 1 }, lease);
      builder.later(1, () => {
        if (respond(call, { id: job.id, token, attempt: job.attempt }) && random.next() >= losses)
          handle(client, lease, { ...job, token, claim });
        else lose(client, lease, { ...job, token, claim });
      });
    });
  };

  interface Delivery {
    readonly id: string;
    readonly attempt: number;
    readonly token: number;
    readonly claim: string;
  }

  const handle = (client: string, lease: string, { id, attempt, token, claim }: Delivery): void => {
    const isDone = random.next() < 0.8;
    builder.later(3, () => {
      const call = builder.invoke(client, isDone ? 'ack' : 'nack', 'q', { id, token });
      builder.later(1, () => {
        if (isDone) {
          builder.delete(claim, `${queue}job/${id}`);
          done++;
        } else {
          builder.delete(claim);
          ready.push({ id, attempt: attempt + 1 });
        }
        builder.later(1, () => {
          respond(call, {});
          work(client, lease);
        });
      });
    });
  };

  const lose = (client: string, lease: string, { id, attempt, claim }: Delivery): void => {
    builder.later(3, () => {
      builder.delete(sessionOf(lease), claim);
      ready.push({ id, attempt: attempt + 1 });
      open(client);
    });
  };

  const open = (client: string): void => {
    const lease = (0xabc00 + leases++).toString(16);
    builder.put(sessionOf(lease), { v: 1 }, lease);
    builder.later(1, () => work(client, lease));
  };

  for (const client of ['p1', 'p2']) builder.later(1, () => produce(client));
  for (const client of ['w1', 'w2', 'w3']) open(client);
  return builder.run();
}

function sessionOf(lease: string): string {
  return `conclave/session/${lease.padStart(16, '0')}`;
}
