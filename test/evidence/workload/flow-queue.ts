import { parseFacts } from '../history/facts.js';
import type { Violation } from '../history/record.js';
import { Jobs } from './jobs.js';
import { checkJobs } from './check-jobs.js';
import { storedJobs } from './stored-jobs.js';
import type { WorkloadContext, Evidence, Workload } from './workload.js';

const keepMs = 60_000;
const limits = { attempts: 2, maxCrashes: 2 };
const jobs = new Jobs('f', { keepMs, ...limits, backoff: { minMs: 40, maxMs: 200 } });

/** Jobs with dependencies. Some jobs are dead-lettered and then retried. */
// guarantees.md: no-job-lost
export const flowQueue: Workload = {
  name: 'flow-queue',
  weight: 2,
  sometimes: ['queue.released', 'dead letter retried', 'nack: ok', 'lost'],

  async runRound(context) {
    const { random } = context;
    if (random.next() < 0.4) await jobs.enqueueFlow(context, Math.ceil(random.between(1, 5)));
    await work(context);
    if (random.next() < 0.2) await jobs.respawn(context);
  },

  async finish(context) {
    const drain = async (): Promise<number> => {
      await jobs.drain(context);
      const { dead, held } = await jobs.queue(context).inspect();
      return dead + held;
    };
    let left = await drain();
    // A round retries one dead letter, and a held job can become one.
    for (let rounds = left + 30; left > 0 && rounds > 0; rounds--) {
      await jobs.respawn(context);
      await context.pause(500); // gives the queue's maintenance time to release held jobs
      left = await drain();
    }
  },

  check: (evidence: Evidence) => [
    ...checkJobs(evidence, { queue: jobs.name, keepMs, ...limits }),
    ...tooSoon(evidence),
  ],
};

async function work(context: WorkloadContext): Promise<void> {
  const { random } = context;
  const delivery = await jobs.receive(context, Math.ceil(random.between(0, 1_000)));
  if (!delivery) return;
  try {
    await context.pause(random.between(0, 300));
    const roll = random.next();
    if (roll < 0.7) await jobs.ack(context, delivery);
    else await jobs.nack(context, delivery, roll < 0.85 ? 'retry' : roll < 0.95 ? 'fail' : 'return');
  } finally {
    await delivery[Symbol.asyncDispose]();
  }
}

/**
 * Checks that no held job is released before all its dependencies have finished, successfully where that is
 * required.
 */
function tooSoon({ changes, namespace }: Evidence): Violation[] {
  const all = storedJobs(changes, namespace, jobs.name);
  return all.flatMap(({ tag, phases }) => {
    const held = phases.find(({ kind }) => kind === 'held')?.lifetime;
    if (!held || phases.length === 1) return [];
    const { after = [] } = parseFacts(held.versions[0]?.value ?? '') as {
      after?: readonly { readonly id: string; readonly ifFailed?: string }[];
    };
    return after
      .filter(({ id, ifFailed }) => {
        const before = all.filter((job) => job.id === id && job.body.deleteRevision < held.deleteRevision);
        return !before.some(({ ended }) => ended === 'completed' || ifFailed === 'run');
      })
      .map(({ id }) => ({ rule: 'I5', what: `${tag} was released before ${id} completed` }));
  });
}
