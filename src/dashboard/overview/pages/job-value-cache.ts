import { type JobValues, readValues } from '../../../queue/read/jobs.js';
import { get, type GetOp } from '../../../store/model/operations.js';
import type { KeyValue } from '../../../store/model/results.js';
import type { Store } from '../../../store/store.js';
import { versionId } from '../queues/version-cache.js';

/** A page ends once its values have this many bytes. */
const maxPageBytes = 1_000_000;
/** etcd does not report the size of a value without sending it, so only a few jobs are read at a time. */
const jobsPerRead = 3;

/** The stored values of one page of jobs, so that a refresh transfers only the values that have changed. */
export class JobValueCache {
  #values = new Map<string, KeyValue>();

  /** A `ValueReader` that stops at the page's size limit. */
  async read(store: Store, jobs: readonly (readonly GetOp[])[]): Promise<readonly JobValues[]> {
    const keysOnly = jobs.map((reads) => reads.map((op) => ({ ...op, keysOnly: true })));
    const keys = await readValues(store, keysOnly);
    const revision = jobs[0]?.[0]?.revision ?? 0n;
    const values = new Map<string, KeyValue>();
    const page: JobValues[] = [];
    let bytes = 0;
    while (page.length < keys.length && bytes < maxPageBytes) {
      const batch = keys.slice(page.length, page.length + jobsPerRead);
      const wanted = batch.flat().filter((kv) => kv !== undefined);
      const known = wanted.map((kv) => this.#values.get(versionId(kv)));
      const reads = wanted.filter((_, i) => !known[i]).map(({ key }) => get(key, { revision }));
      const [fetched = []] = reads.length > 0 ? await readValues(store, [reads]) : [];
      for (const kv of [...known, ...fetched].filter((each) => each !== undefined)) {
        values.set(versionId(kv), kv);
        bytes += kv.value.length;
      }
      page.push(...batch.map((job) => job.map((kv) => kv && values.get(versionId(kv)))));
    }
    this.#values = values;
    return page;
  }
}
