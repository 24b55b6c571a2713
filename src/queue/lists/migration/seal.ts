/*
 * A process of format 1 ignores the format key. The *seal* stops it by the keys that it does read:
 *
 *     the floors          are no numbers, so every enqueue fails its comparison, and every search throws
 *     the limits          are rewritten, which fails the claims in flight. In the end, a newer format fails `setLimits`.
 *     a permanent ticket  is the first candidate for maintenance, which would misread how jobs have finished
 */
import { toText } from '../../../base/bytes.js';
import type { Wait } from '../../../base/wait.js';
import { withStoreTimeout } from '../../../core/context/with-store-timeout.js';
import { messageOf, revokeTicket } from '../../../core/hold/request-release.js';
import { encodeTicket } from '../../../core/wait-queue/ticket-value.js';
import { compare, type Compare, type Op, prefix, put, remove, txn } from '../../../store/model/operations.js';
import type { KeyValue } from '../../../store/model/results.js';
import { isDenied } from '../../../store/request/rejections.js';
import { priorities } from '../../model/keys.js';
import { encode } from '../../model/records.js';
import { formatKey, hasNoLaterFormat } from '../stored-format.js';
import { hex } from '../stretch.js';
import { nameIn } from './old-keys.js';
import type { ConversionSteps } from './steps.js';

const message = 'this queue has format 2. Upgrade Conclave';
const ticketName = 'sealed';
/** The value of the old limits, if the seal has created them. */
export const noLimits: string = encode({ isSeal: true });
export const newerValue = '{"v":2}';

/** Seals a queue that has no keys of format 1, and gives it the format key. @returns false if it has some */
export async function sealUnused(steps: ConversionSteps): Promise<boolean> {
  const { client, keys, old, signal } = steps;
  const absent = [old.floors, old.workers, old.keepers];
  const parts = {
    if: [...hasNoFormat(steps), ...absent.map((each) => compare.createRevision(prefix(each), '=', 0n))],
    then: [
      put(formatKey(keys.layout, 2), newerValue),
      put(old.limits, newerValue),
      ...sealOps(steps, new Map()),
    ],
  };
  return (await client.store.txn(parts, { signal })).succeeded;
}

/** @returns false if a lane got its first job in the meantime, or another process finished the conversion */
export async function seal(steps: ConversionSteps): Promise<boolean> {
  const { client, old, signal } = steps;
  const { header, kvs } = await client.store.get(prefix(old.floors), { signal });
  const floors = new Map(kvs.map((kv) => [nameIn(kv), floorIn(kv) ?? 0]));
  const limits = txn({
    if: [compare.createRevision(old.limits, '=', 0n)],
    then: [put(old.limits, noLimits)],
    else: [put(old.limits, '', { ignoreValue: true })],
  });
  return steps.commit({
    if: [...hasNoFormat(steps), compare.createRevision(prefix(old.floors), '<', header.revision + 1n)],
    then: [...sealOps(steps, floors), limits],
  });
}

function hasNoFormat({ keys: { layout } }: ConversionSteps): readonly Compare[] {
  const known = [1, 2].map((format) => compare.createRevision(formatKey(layout, format), '=', 0n));
  return [...known, hasNoLaterFormat(layout)];
}

function sealOps({ client, keys, old }: ConversionSteps, floors: ReadonlyMap<string, number>): readonly Op[] {
  const holder = { ...client.options.holder, name: message };
  return [
    ...priorities.map(String).map((lane) => {
      const floor = floors.get(lane);
      // "x" sorts after all digits.
      return put(old.floors + lane, `x: ${message}${floor === undefined ? '' : `. ${hex(floor, 16)}`}`);
    }),
    put(keys.oldTarget, newerValue),
    put(old.keepers + ticketName, encodeTicket(holder, client.runtime.wallNow())),
  ];
}

/** Returns the revision above which a lane has its jobs, also from a sealed floor. Undefined if it never had any. */
export function floorIn({ value }: KeyValue): number | undefined {
  const [digits] = /[\da-f]{16}$/.exec(toText(value)) ?? [];
  return digits === undefined ? undefined : Number.parseInt(digits, 16);
}

/** Force-releases the tickets for maintenance that precede the permanent one, newest first, so that none gets a turn. */
export async function revokeOldMaintenance(steps: ConversionSteps): Promise<void> {
  const { client, keys, old, signal } = steps;
  const { kvs } = await client.store.get(prefix(old.keepers), { sort: ['create', 'descend'], signal });
  const notice = { message: messageOf(client, message) };
  for (const kv of kvs.slice(kvs.findIndex((each) => nameIn(each) === ticketName) + 1)) {
    // The notice goes to the session, whose lease is in the name. The ticket may be on a role lease.
    const lease = BigInt(`0x${/^[\da-f]*/.exec(nameIn(kv))?.[0] || 0}`);
    const revoke = (wait: Wait): Promise<boolean> => revokeTicket(client, { ...kv, lease }, notice, wait);
    await withStoreTimeout(client, `${keys.layout.title}: conversion`, revoke).catch((error: unknown) => {
      if (!isDenied(error)) throw error;
      // A worker's role may lack receipts. The owner's periodic resync then finds the loss.
      return steps.commit({
        if: [compare.createRevision(kv.key, '=', kv.createRevision)],
        then: [remove(kv.key)],
      });
    });
  }
}
