import { parseFacts } from '../history/facts.js';
import type { Violation } from '../history/record.js';
import { Jobs } from './jobs.js';
import { judgeJobs } from './jobs-judge.js';
import { storedJobs } from './stored-jobs.js';
import type { Desk, Evidence, Workload } from './workload.js';

const keepMs = 60_000;
const limits = { attempts: 2, maxCrashes: 2 };
const jobs = new Jobs('f', { keepMs, ...limits, backoff: { minMs: 40, maxMs: 200 } });

/** Jobs with dependencies. Some jobs are dead-lettered and then retried. */
// guarantees.md: no-job-lost
export const flowQueue: Workload = {
  name: 'flow-queue',
  weight: 2,
  sometimes: ['queue.released', 'back from the dead', 'nack: ok', 'lost'],

  async turn(desk) {
    const { random } = desk;
    if (random.next() < 0.4) await jobs.putFlow(desk, Math.ceil(random.between(1, 5)));
    await work(desk);
    if (random.next() < 0.2) await jobs.revive(desk);
  },

  async finish(desk) {
    for (let rounds = 0; rounds < 30; rounds++) {
      await jobs.drain(desk);
      const { dead, held } = await jobs.queue(desk).inspect();
      if (dead + held === 0) return;
      await jobs.revive(desk);
      await desk.pause(500); // gives the queue's maintenance time to release held jobs
    }
  },

  judge: (evidence: Evidence) => [
    ...judgeJobs(evidence, { queue: jobs.name, keepMs, ...limits }),
    ...tooSoon(evidence),
  ],
};

async function work(desk: Desk): Promise<void> {
  const { random } = desk;
  const delivery = await jobs.take(desk, Math.ceil(random.between(0, 1_000)));
  if (!delivery) return;
  try {
    await desk.pause(random.between(0, 300));
    const dice = random.next();
    if (dice < 0.7) await jobs.ack(desk, delivery);
    else await jobs.nack(desk, delivery, dice < 0.85 ? 'retry' : dice < 0.95 ? 'fail' : 'return');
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
  return all.flatMap(({ tag, places }) => {
    const held = places.find(({ kind }) => kind === 'held')?.life;
    if (!held || places.length === 1) return [];
    const { after = [] } = parseFacts(held.forms[0]?.value ?? '') as {
      after?: readonly { readonly id: string; readonly ifFailed?: string }[];
    };
    return after
      .filter(({ id, ifFailed }) => {
        const before = all.filter((job) => job.id === id && job.body.deleteRevision < held.deleteRevision);
        return !before.some(({ ended }) => ended === 'completed' || ifFailed === 'run');
      })
      .map(({ id }) => ({ rule: 'I5', what: `${tag} was let go before ${id} was done` }));
  });
}
