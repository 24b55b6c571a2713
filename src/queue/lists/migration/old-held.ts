import { chunks } from '../../../base/collections.js';
import { compare, get, put } from '../../../store/model/operations.js';
import { ReadPacer } from '../../../store/read/read-pacer.js';
import { scanSlices } from '../../../store/read/read-sliced.js';
import { combineMoves, jobsPerTransaction } from '../../model/batch.js';
import { slicesById } from '../../model/id-slices.js';
import { ifReadable } from '../../model/if-readable.js';
import { decode, encode, type HeldRecord, type NextRunRecord } from '../../model/records.js';
import { nameIn } from './old-keys.js';
import type { ConversionSteps } from './steps.js';

/** Adds what format 2 stores about held records: the size of a held job, and a marker for a pending next run. */
export async function convertHeld(steps: ConversionSteps): Promise<void> {
  const { client, keys, signal } = steps;
  const { layout } = keys;
  const pacer = new ReadPacer(client.store);
  const slices = slicesById(layout.held).map((each) => ({ keys: each }));
  for await (const page of scanSlices(client.store, slices, { pageSize: 400, signal })) {
    const records = page.kvs.flatMap((kv) => {
      const record: Partial<HeldRecord & NextRunRecord> = ifReadable(() => decode(kv)) ?? {};
      const other = record.next ? layout.nextRuns + nameIn(kv) : keys.body(nameIn(kv));
      return record.next || (record.after && record.bytes === undefined) ? [{ kv, record, other }] : [];
    });
    for (const some of chunks(records, jobsPerTransaction)) {
      const found = await pacer.readAll(
        some.map(({ other }) => [get(other)]),
        { signal },
      );
      // A step that changes nothing would let two processes take over from each other forever.
      const moves = some.flatMap(({ kv, record, other }, i) => {
        const bytes = found[i]?.kvs[0]?.value.length;
        const isUnchanged = [compare.modRevision(kv.key, '=', kv.modRevision)];
        if (record.next) return bytes === undefined ? [{ if: isUnchanged, then: [put(other, '')] }] : [];
        return bytes === undefined
          ? []
          : [{ if: isUnchanged, then: [put(kv.key, encode({ ...record, bytes }))] }];
      });
      await steps.commitEach(moves, combineMoves);
    }
  }
}
