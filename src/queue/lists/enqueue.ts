/*
 * An enqueue in format 2 compares nothing but the ids that callers chose, because its jobs are ordered by the revision
 * at which it is applied:
 *
 *     then put `arrivals`, put each body, put a list for each stretch
 *          for each chosen id: if the id is free, put the body and a list, and otherwise a placeholder
 */
import { toText } from '../../base/bytes.js';
import { weakMemo } from '../../base/collections.js';
import type { ExactlyOnceParts, ExactlyOnceResult } from '../../core/commit/exactly-once.js';
import { compare, get, type Op, prefix, put, txn } from '../../store/model/operations.js';
import type { GetResult } from '../../store/model/results.js';
import { readInBatches } from '../../store/read/read-together.js';
import { type EnqueueFormat, EnqueueTransaction, type ExistingJobs } from '../enqueue/enqueue-transaction.js';
import { packed } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import { ifReadable } from '../model/if-readable.js';
import { dueTimeOf } from '../model/keys.js';
import type { KnownJobState } from '../model/locate.js';
import type { JobBatch, PreparedJob } from '../model/prepare-job.js';
import { encode } from '../model/records.js';
import { takeId } from '../model/transition.js';
import { onEnqueued } from './consumer.js';
import { listKeysOf } from './keys.js';
import {
  blockOf,
  blockSize,
  hex,
  idOf,
  namesFor,
  namesOf,
  offsetOf,
  positionIn,
  positionAt,
  type StoredStretch,
} from './stretch.js';
import { encodeValue, listIn } from './values.js';

/** Short enough for a nested list to fit below the longest list of a transaction. */
const packedLength = 16;
/** A claim counts each job of a stretch as its largest. This much of an excess leaves it half of its bytes. */
const maxExcessBytes = 256 * 1024;

/** The block from which a client takes the positions of a queue, while its enqueues follow each other. */
interface OpenBlock {
  revision: bigint;
  random: bigint;
  seed: string;
  next: number;
}

const openBlockOf = weakMemo<object, OpenBlock>(() => ({ revision: -1n, random: 0n, seed: '', next: 0 }));

export const listEnqueue: EnqueueFormat = {
  identify,
  transaction: (context, strategy, batches) => new ListEnqueue(context, strategy, batches),
};

/** Gives each job a position after those of the jobs before it, and the id that follows from it unless it has its own. */
function identify(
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
      // Leaves room for the blocks that follow at the same revision.
      open.random = revision === open.revision ? open.random + 1n : runtime.id() >> 8n;
      Object.assign(open, { revision, seed: hex(runtime.id(), 16) + hex(runtime.id(), 16), next: 0 });
    }
    const { seed, next } = open;
    const block = blockOf(revision, open.random);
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

/** Joins consecutive jobs into stretches, unless their priorities differ, or their sizes differ too much. */
function joined(jobs: readonly StoredStretch[]): readonly StoredStretch[] {
  const stretches: { -readonly [Field in keyof StoredStretch]: StoredStretch[Field] }[] = [];
  let totalBytes = 0;
  for (const job of jobs) {
    const last = stretches.at(-1);
    const bytes = Math.max(last?.bytes ?? 0, job.bytes);
    const follows = last?.priority === job.priority && positionAt(last, last.count) === job.position;
    totalBytes += job.bytes;
    if (follows && (last.count + 1) * bytes - totalBytes <= maxExcessBytes) {
      last.count++;
      last.bytes = bytes;
    } else {
      stretches.push({ ...job });
      totalBytes = job.bytes;
    }
  }
  return stretches;
}

class ListEnqueue<Batch extends JobBatch> extends EnqueueTransaction<Batch> {
  build(): ExactlyOnceParts {
    const { layout, client } = this.context;
    const keys = listKeysOf(layout);
    const now = client.runtime.wallNow();
    const chosen: Op[] = [];
    const generated: Op[] = [];
    const lists: Op[] = [];
    const plain: StoredStretch[] = [];
    // Calls that were made together have the same revision, and a window has to hold all lists of one revision.
    const isAllChosen = this.jobs.every(({ body }) => body.isNamed);
    const block = isAllChosen && blockOf(client.store.context.highWater.latest.revision, client.runtime.id());
    for (const { id, body, runAt = now, delayMs, reusesId, origin } of this.jobs) {
      const { seed, name: generatedName = '' } = origin ?? {};
      const position = block ? positionIn(block, chosen.length) : (origin?.position ?? '');
      const { priority, group, isNamed } = body;
      const due = runAt > now && { dueAt: dueTimeOf(runAt), delayMs };
      const [name = '', ...lookalikes] = isNamed ? namesFor(id) : [generatedName];
      const stretch = {
        position,
        count: 1,
        ...(isNamed ? { name } : { seed }),
        priority,
        group,
        bytes: 0,
        ...due,
      };
      // The list of a job with a generated id, no group and no due time follows from that id.
      const place = isNamed || due || group !== undefined ? keys.listOf(stretch) : undefined;
      const write = put(keys.body(name), encode(place === undefined ? body : { ...body, place }));
      stretch.bytes = write.value.length;
      if (isNamed) {
        const take = takeId(layout, id, reusesId ? 'reuseId' : 'enqueue');
        const isFree = [
          ...take.if,
          ...lookalikes.map((each) => compare.createRevision(keys.body(each), '=', 0n)),
        ];
        const otherwise = [put(keys.duplicate(chosen.length), '')];
        chosen.push(txn({ if: isFree, then: [...take.then, write, this.#list(stretch)], else: otherwise }));
        continue;
      }
      generated.push(write);
      if (place === undefined) plain.push(stretch);
      else lists.push(this.#list(stretch));
    }
    lists.push(...joined(plain).map((each) => this.#list(each)));
    const rest = packed([...generated, ...lists], packedLength);
    const count = put(keys.arrivals, String(chosen.length + lists.length));
    const then = [...chosen, ...rest, ...this.sizeGuard.then, count];
    return { if: this.sizeGuard.if, then, waitsForBatch: true };
  }

  #list(stretch: StoredStretch): Op {
    return put(listKeysOf(this.context.layout).listOf(stretch), encodeValue({ stretches: [stretch] }));
  }

  /** Whether a job is running shows only in the runs, so a taken id costs a read at the revision of the transaction. */
  protected async existing({ revision, responses }: ExactlyOnceResult): Promise<ExistingJobs> {
    onEnqueued(this.context, revision);
    const chosen = this.jobs.filter(({ body }) => body.isNamed);
    const taken = chosen.filter((_, i) => responses?.[i]?.kind !== 'txn' || !responses[i].succeeded);
    if (taken.length === 0) return [];
    const { client, layout } = this.context;
    const keys = listKeysOf(layout);
    const readsOf = ({ id }: PreparedJob): readonly string[] => [
      layout.heldOf(id),
      layout.deadOf(id),
      ...namesFor(id).map((name) => keys.body(name)),
    ];
    const reads = taken.map((job) => readsOf(job).map((key) => get(key, { keysOnly: true, revision })));
    const all = [get(prefix(keys.assigned), { revision }), ...reads.flat()];
    const [assigned, ...results] = await this.readOutcome(readInBatches(client.store, all));
    const running = (assigned?.kvs ?? [])
      .filter(({ key }) => keys.assignmentIn(toText(key)).isRun)
      .flatMap((kv) => ifReadable(() => listIn(kv))?.stretches ?? []);
    const stateIn = ([held, dead, ...bodies]: readonly GetResult[]): KnownJobState | undefined => {
      const body = bodies.find(({ kvs }) => kvs[0])?.kvs[0];
      if (body?.createRevision === revision) return undefined;
      const name = body && toText(body.key).slice(layout.jobs.length);
      if (name && running.some((each) => offsetOf(each, name, Number(body.createRevision)) >= 0))
        return 'running';
      if (body ?? held?.kvs[0]) return 'waiting';
      return dead?.kvs[0] ? 'dead' : 'ended';
    };
    const states = new Map(taken.map((job, i) => [job, stateIn(results.splice(0, reads[i]?.length))]));
    return this.jobs.map((job) => states.get(job));
  }
}
