/* Hands out the positions at which a client lists jobs. See `stretch.ts`. */
import { weakMemo } from '../../base/collections.js';
import type { ClientContext } from '../../core/context/client-context.js';
import type { Store } from '../../store/store.js';
import type { QueueContext } from '../model/context.js';
import { idOf } from '../model/names.js';
import type { PreparedJob } from '../model/prepared-job.js';
import { blockOf, blockSize, hex, namesOf, positionIn } from './stretch.js';

/** The block from which a client takes the positions of a queue, while its enqueues follow each other. */
interface OpenBlock {
  revision: bigint;
  block: string;
  seed: string;
  next: number;
}

const openBlockOf = weakMemo<object, OpenBlock>(() => ({ revision: -1n, block: '', seed: '', next: 0 }));
const latestBlockOf = weakMemo<Store, { revision: bigint; random: bigint }>(() => ({
  revision: -1n,
  random: 0n,
}));

/** Returns a source of ascending positions that no other job has. */
export function positionsFor(client: ClientContext): () => string {
  let block = '';
  let next = blockSize;
  return () => {
    if (next === blockSize) {
      block = newBlock(client);
      next = 0;
    }
    next++;
    return positionIn(block, next - 1);
  };
}

/** Gives each job a position after those of the jobs before it, and the id that follows from it unless it has its own. */
export function identify(
  { client }: QueueContext,
  jobs: readonly PreparedJob[],
  sequence: object,
): readonly PreparedJob[] {
  const { runtime, store } = client;
  const open = openBlockOf(sequence);
  const { revision } = store.context.highWater.latest;
  const identified: PreparedJob[] = [];
  while (identified.length < jobs.length) {
    if (revision !== open.revision || open.next === blockSize) {
      const block = newBlock(client);
      Object.assign(open, { revision, block, seed: hex(runtime.id(), 16) + hex(runtime.id(), 16), next: 0 });
    }
    const { block, seed, next } = open;
    const count = Math.min(jobs.length - identified.length, blockSize - next);
    namesOf({ position: positionIn(block, next), count, seed }).forEach((name, i) => {
      const job = jobs[identified.length] as PreparedJob;
      const origin = { position: positionIn(block, next + i), seed, name };
      identified.push(Object.assign({}, job, job.body.isNamed ? { origin } : { origin, id: idOf(name) }));
    });
    open.next += count;
  }
  return identified;
}

/** Returns a block that follows all earlier blocks of the client. */
function newBlock({ store, runtime }: ClientContext): string {
  const latest = latestBlockOf(store);
  const { revision } = store.context.highWater.latest;
  // The shift leaves room for the blocks that follow at the same revision.
  latest.random = revision === latest.revision ? latest.random + 1n : runtime.id() >> 8n;
  latest.revision = revision;
  return blockOf(revision, latest.random);
}
