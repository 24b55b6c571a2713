import { toText } from '../../base/bytes.js';
import { isConclaveError } from '../../base/errors.js';
import { encodeName, messageKey, sessionKey, ticketNameIn } from '../../base/keys.js';
import type { Wait } from '../../base/wait.js';
import { withStoreTimeout } from '../../hold/with-store-timeout.js';
import { commitExactlyOnceAcrossSessions, removeAllExactlyOnce } from '../../hold/exactly-once.js';
import { encodeMessage } from '../../session/release-message.js';
import { readContent } from '../../line/ticket-value.js';
import { readTogether } from '../../store/read/read-together.js';
import { compare, get, prefix, put, remove } from '../../store/model/operations.js';
import { isSpaceExceeded } from '../../store/request/outcome.js';
import { bodyIn, encode, freshRecord, type JobBody, recordIn } from '../model/records.js';
import { toCancelled, toEnd } from '../model/moves.js';
import type { QueueContext } from '../model/context.js';

interface CancelledJob {
  readonly state: 'waiting' | 'running';
  readonly group: string | undefined;
}

/** See `Queue.cancel`. Reads the job and cancels it where it was found; tries again if it has moved meanwhile. */
export async function cancel(context: QueueContext, id: string): Promise<CancelledJob | undefined> {
  const { connection, layout } = context;
  encodeName(id); // a bad id is an error before any I/O
  return withStoreTimeout(connection, `${layout.title}: cancel`, async (wait) => {
    while (true) {
      const { revision, results } = await readTogether(
        connection.store,
        [
          get(layout.job(id)),
          get(layout.placeOf(id)),
          get(layout.activeOf(id)),
          get(prefix(layout.claimsOf(id))),
        ],
        { signal: wait.signal },
      );
      const [jobs, places, active, claims] = results;
      const [job] = jobs.kvs;
      const body = bodyIn(job);
      if (!job || !body) return undefined;
      const { group } = body;
      const place = places.kvs[0] ? toText(places.kvs[0].value) : body.place;
      const cancelling = active.kvs[0]
        ? stopRunning(context, id, active.kvs[0], claims.kvs[0], wait)
        : removeWaiting(context, { id, body, modRevision: job.modRevision }, { place, revision }, wait);
      const isDone = await cancelling.catch((error: unknown) => {
        if (isConclaveError(error, 'COMPACTED')) return false; // what was just read
        if (!isConclaveError(error, 'NOT_FOUND')) throw error;
        context.retention.forget(); // its lease is gone, or that of this session, which the message to the worker needs
        return false;
      });
      if (isDone) return { state: active.kvs[0] ? 'running' : 'waiting', group };
    }
  });
}

/** Also if another program has deleted the key where the job waits: nobody else would end it. */
async function removeWaiting(
  { connection, layout, retention }: QueueContext,
  { id, body, modRevision }: { readonly id: string; readonly body: JobBody; readonly modRevision: bigint },
  { place, revision }: { readonly place: string; readonly revision: bigint },
  { signal }: Wait,
): Promise<boolean> {
  const { kvs } = await connection.store.get(place, { revision, signal });
  const [waiting] = kvs;
  const job = { id, body, record: waiting ? recordIn(waiting) : freshRecord };
  const stands = [
    compare.modRevision(place, '=', waiting?.modRevision ?? 0n),
    compare.modRevision(layout.job(id), '=', modRevision),
  ];
  const taken = [remove(place), remove(layout.heldOf(id))]; // where another run of it may wait
  const at = connection.runtime.wallNow();
  try {
    const move =
      retention.keepMs === 0 ? toEnd(layout, job) : toCancelled(layout, job, at, await retention.lease());
    const { isDone } = await commitExactlyOnceAcrossSessions(
      connection,
      { if: stands, then: [...taken, ...move.then] },
      signal,
    );
    return isDone;
  } catch (error) {
    if (!isSpaceExceeded(error)) throw error;
    // Nothing can be kept of how it ended: that there is space again matters more.
    const removal = { if: stands, then: [...taken, ...toEnd(layout, job).then] };
    return removeAllExactlyOnce(connection, removal, signal);
  }
}

/** Marks the job as cancelled, for as long as it exists, and sends a message to its worker, which gets it at once. */
async function stopRunning(
  { connection, layout }: QueueContext,
  id: string,
  active: { readonly modRevision: bigint },
  claim: Parameters<typeof readContent>[0] | undefined,
  { signal }: Wait,
): Promise<boolean> {
  const { options, runtime } = connection;
  const session = await connection.session();
  const ns = claim && readContent(claim)?.holder?.ns;
  const message = encodeMessage({ by: options.holder, reason: 'cancelled', at: runtime.wallNow() });
  const messageOps =
    claim && ns !== undefined
      ? [
          put(messageKey(sessionKey(ns, claim.lease), 'ask', ticketNameIn(toText(claim.key))), message, {
            lease: session.leaseId,
          }),
        ]
      : [];
  const { isDone } = await commitExactlyOnceAcrossSessions(
    connection,
    {
      if: [compare.modRevision(layout.activeOf(id), '=', active.modRevision)],
      then: [
        put(layout.cancelOf(id), encode({ at: runtime.wallNow() })),
        remove(layout.heldOf(id)), // another run of it
        ...messageOps,
      ],
    },
    signal,
  );
  return isDone;
}
