import { toText } from '../../base/bytes.js';
import { without } from '../../base/collections.js';
import type { ExactlyOnceParts, ExactlyOnceResult } from '../../core/commit/exactly-once.js';
import { get, type Op, prefix } from '../../store/model/operations.js';
import type { GetResult } from '../../store/model/results.js';
import { readInBatches } from '../../store/read/read-together.js';
import { type EnqueueFormat, EnqueueTransaction, type ExistingJobs } from '../enqueue/enqueue-transaction.js';
import { packed } from '../model/batch.js';
import { ifReadable } from '../model/if-readable.js';
import type { KnownJobState } from '../model/locate.js';
import { type JobBatch, withArrival } from '../model/prepare-job.js';
import type { PreparedJob } from '../model/prepared-job.js';
import { onEnqueued } from './consumer.js';
import { ListIntake } from './intake.js';
import { listKeysOf } from './keys.js';
import { formatKeyIn, hasNoLaterFormat, readFormatKeys } from './stored-format.js';
import { offsetOf } from './stretch.js';
import { listIn } from './values.js';

/** Short enough for a nested list to fit below the longest list of a transaction. */
const packedLength = 16;

export const listEnqueue: EnqueueFormat = (context, strategy, batches) =>
  new ListEnqueue(context, strategy, batches);

class ListEnqueue<Batch extends JobBatch> extends EnqueueTransaction<Batch> {
  build(reached: bigint): ExactlyOnceParts {
    const { layout, client } = this.context;
    const intake = new ListIntake(client);
    const now = client.runtime.wallNow();
    const chosen: Op[] = [];
    const generated: Op[] = [];
    // Calls that were made together have the same revision, and a window has to hold all lists of one revision.
    const isAllChosen = this.jobs.every(({ body }) => body.isNamed);
    for (const given of this.jobs) {
      const job = given.replaces ? withArrival(given, reached) : given;
      const op = intake.enqueue(layout, isAllChosen ? without(job, 'origin') : job, now);
      (job.body.isNamed ? chosen : generated).push(op);
    }
    const rest = packed([...generated, ...intake.close().then], packedLength);
    return {
      if: [hasNoLaterFormat(layout), ...this.sizeGuard.if],
      then: [...chosen, ...rest, ...this.sizeGuard.then],
      else: [readFormatKeys(layout)],
      waitsForBatch: true,
    };
  }

  /** @throws ConflictError if the queue has a later format */
  override recordConflict({ responses }: ExactlyOnceResult): void {
    formatKeyIn(this.context.layout, responses?.[0] as GetResult | undefined, 2);
  }

  /** Whether a job is running shows only in the runs, so a taken id costs a read at the revision of the transaction. */
  protected async existing({ revision, responses }: ExactlyOnceResult): Promise<ExistingJobs> {
    if (this.jobs.some(({ after }) => !after)) onEnqueued(this.context, revision);
    const chosen = this.jobs.filter(({ body }) => body.isNamed);
    const taken = chosen.filter((_, i) => responses?.[i]?.kind !== 'txn' || !responses[i].succeeded);
    // A replacement locates the job anyway.
    if (responses && taken.every(({ replaces }) => replaces))
      return taken.length > 0 ? this.jobs.map((job) => (taken.includes(job) ? 'waiting' : undefined)) : [];
    if (taken.length === 0) return [];
    const { client, layout } = this.context;
    const keys = listKeysOf(layout);
    const readsOf = ({ id }: PreparedJob): readonly string[] => [
      layout.heldOf(id),
      layout.deadOf(id),
      ...layout.bodiesOf(id),
    ];
    const reads = taken.map((job) => readsOf(job).map((key) => get(key, { keysOnly: true, revision })));
    const all = [get(prefix(keys.assigned), { revision }), ...reads.flat()];
    const [assigned, ...results] = await this.readOutcome(readInBatches(client.store, all));
    const running = (assigned?.kvs ?? [])
      .filter(({ key }) => keys.isRun(toText(key)))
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
