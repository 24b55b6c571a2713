/*
 * Converts a queue from format 1, which 0.5 and earlier releases store. Any process may start or resume it:
 *
 * 1. Wait until no old worker is left (old-workers.ts). Until then, each version enqueues in its own format.
 * 2. Seal the queue against old processes (seal.ts).
 * 3. Convert the jobs (old-jobs.ts).
 * 4. Convert the held records (old-held.ts) and the used rates (old-limits.ts), and delete what is obsolete.
 * 5. Move the queue's limits, and write the format key. No worker registers before that.
 *
 * A queue without keys of format 1 gets the seal and the format key in one transaction, from its first worker.
 */
import { toText } from '../../../base/bytes.js';
import { detached } from '../../../base/callback-context.js';
import { weakMemo } from '../../../base/collections.js';
import { isConclaveError } from '../../../base/errors.js';
import { sleep } from '../../../base/runtime.js';
import { errorMessage } from '../../../base/thrown.js';
import { raceSignal } from '../../../base/wait.js';
import { backgroundClient } from '../../../core/context/background-client.js';
import type { ClientContext } from '../../../core/context/client-context.js';
import { put, range, remove } from '../../../store/model/operations.js';
import type { KeyValue } from '../../../store/model/results.js';
import { readTogether } from '../../../store/read/read-together.js';
import { scan } from '../../../store/read/scan.js';
import { isSpaceExceeded } from '../../../store/request/outcome.js';
import { isDenied } from '../../../store/request/rejections.js';
import { backoffMs } from '../../../store/request/retry.js';
import type { Store } from '../../../store/store.js';
import { combineMoves } from '../../model/batch.js';
import type { QueueContext } from '../../model/context.js';
import type { QueueLayout } from '../../model/keys.js';
import {
  checkConverted,
  formatIn,
  formatKey,
  formatKeyIn,
  formatReads,
  unconverted,
  UnconvertedError,
} from '../stored-format.js';
import { encodeValue } from '../values.js';
import { convertHeld } from './old-held.js';
import { convertJobs } from './old-jobs.js';
import { controlsMove, convertGroupRates, convertQueueRate } from './old-limits.js';
import { describeWorker, findOldWorker, untilWorkerMayBeGone } from './old-workers.js';
import { revokeOldMaintenance, seal, sealUnused } from './seal.js';
import { overtaken, ConversionSteps } from './steps.js';

type Context = Pick<QueueContext, 'client' | 'layout'>;

/** How long a conversion may make no step before another process continues it. It doubles if that was too early. */
const takeoverMs = 250;
const maxTakeoverMs = 8_000;
/** How often a process checks whether busy old workers have stopped although their processes remain. */
const recheckBackoff = { minMs: 250, maxMs: 10_000, jitter: 'half' } as const;

/** The attempts in progress, by the prefix of the queue. */
const attemptsOf = weakMemo<ClientContext, Map<string, Promise<KeyValue | undefined>>>(() => new Map());

const warnedOf = weakMemo<Store, Set<string>>(() => new Set());

/**
 * Runs a read. If that finds format 1, it converts the queue and repeats the read.
 *
 * @throws UnavailableError if an old worker is on the queue, or if this client cannot write
 */
export async function converting<T>(
  context: Context,
  read: () => Promise<T>,
  signal: AbortSignal | undefined,
): Promise<T> {
  try {
    return await read();
  } catch (error) {
    if (!(error instanceof UnconvertedError)) throw error;
  }
  const worker = await raceSignal(attempt(context), signal).catch((cause: unknown) => {
    if (cause === signal?.reason && isConclaveError(cause, 'UNAVAILABLE', 'WAIT_TIMEOUT'))
      throw new UnconvertedError(context.layout, 'That did not finish within the timeout. Retry later.', {
        cause,
      });
    if (!isDenied(cause) && !isSpaceExceeded(cause)) throw cause;
    throw new UnconvertedError(context.layout, `This client cannot convert it: ${errorMessage(cause)}`, {
      cause,
    });
  });
  if (worker) throw new UnconvertedError(context.layout, adviceOn(worker));
  return read();
}

/** Converts the queue if it has format 1, for a call whose own reads would not show that. @returns whether it had */
export async function convertIfOld(context: Context, signal: AbortSignal | undefined): Promise<boolean> {
  const { client, layout } = context;
  let reads = 0;
  const check = async (): Promise<void> => {
    reads++;
    checkConverted(layout, (await readTogether(client.store, formatReads(layout), { signal })).results);
  };
  await converting(context, check, signal);
  return reads > 1;
}

/** Waits until the queue has the format key. @param onBlocked called each time that an old worker is found */
export async function untilConverted(
  context: Context,
  signal: AbortSignal,
  onBlocked?: (why: string) => void,
): Promise<void> {
  const { client, layout } = context;
  for (let checks = 0; ; checks++) {
    signal.throwIfAborted();
    const worker = await raceSignal(attempt(context), signal);
    if (!worker) return;
    warnOfWait(context, new UnconvertedError(layout, adviceOn(worker)));
    onBlocked?.(`${unconverted}. ${adviceOn(worker)}`);
    const delayMs = backoffMs(client.runtime, checks, recheckBackoff);
    await untilWorkerMayBeGone(context, worker, { delayMs, signal });
  }
}

/** Warns once per client and queue, if an error after which a call keeps waiting is due to the conversion. */
export function warnOfWait({ client, layout }: Context, error: unknown): void {
  const warned = warnedOf(client.store);
  if (!(error instanceof UnconvertedError) || warned.has(layout.prefix)) return;
  warned.add(layout.prefix);
  client.reporter.warn(error.message);
}

function adviceOn(worker: KeyValue): string {
  return `That needs all old workers to be upgraded or stopped, including ${describeWorker(worker)}.`;
}

/** Shares one attempt among the calls of a client. @returns a key of the old worker that prevents the conversion */
function attempt(context: Context): Promise<KeyValue | undefined> {
  const attempts = attemptsOf(context.client);
  const key = context.layout.prefix;
  return attempts.getOrInsertComputed(key, () => {
    const converted = detached(() => convert(backgroundClient(context.client), context.layout)).finally(() =>
      attempts.delete(key),
    );
    converted.catch(() => {}); // its callers may all have aborted
    return converted;
  });
}

async function convert(client: ClientContext, layout: QueueLayout): Promise<KeyValue | undefined> {
  const { store, runtime, closing: signal } = client;
  let seen: bigint | undefined;
  let patienceMs = takeoverMs;
  for (;;) {
    const { results } = await readTogether(store, formatReads(layout), { signal });
    const format = formatIn(layout, results);
    if (format === 'current') return undefined;
    const step = formatKeyIn(layout, results[0], 1);
    const steps = new ConversionSteps(client, layout, step);
    if (step && step.modRevision !== seen) {
      seen = step.modRevision;
      await sleep(runtime, patienceMs, { signal });
      continue;
    }
    try {
      if (format === 'unused') {
        if (await sealUnused(steps)) return undefined;
        continue;
      }
      const worker = step ? undefined : await findOldWorker(steps);
      if (worker) return worker;
      if (step || (await seal(steps))) return await convertSealed(steps);
    } catch (error) {
      const mayResume =
        error === overtaken || isConclaveError(error, 'COMPACTED', 'FUTURE_REVISION', 'OUTCOME_UNKNOWN');
      if (!mayResume || isSpaceExceeded(error)) throw error;
      if (error === overtaken && step) patienceMs = Math.min(2 * patienceMs, maxTakeoverMs);
    }
  }
}

async function convertSealed(steps: ConversionSteps): Promise<KeyValue | undefined> {
  const { client, keys, old, signal } = steps;
  await revokeOldMaintenance(steps);
  const claim = await convertJobs(steps);
  if (claim) return claim;
  await convertHeld(steps);
  await convertQueueRate(steps);
  await convertGroupRates(steps);
  for (const obsolete of old.obsolete)
    for await (const page of scan(client.store, obsolete, { pageSize: 256, keysOnly: true, signal })) {
      const [first = '', last = first] = [page[0], page.at(-1)].map((kv) => kv && toText(kv.key));
      await steps.commit({ if: [], then: [remove(range(first, `${last}\0`))] });
    }
  const finish = { if: [], then: [put(formatKey(keys.layout, 2), encodeValue({ since: steps.since }))] };
  while (!(await steps.commit(combineMoves([await controlsMove(steps), finish]), remove(steps.key))));
  return undefined;
}
