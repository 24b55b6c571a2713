import type { AbortOptions } from '../../base/abort-options.js';
import { checkOptions } from '../../base/wait.js';
import { writeValidatedInOrder } from '../../core/commit/write-in-order.js';
import type { QueueContext } from '../model/context.js';
import { conflict, editJob } from '../model/edit.js';
import { hasSchemaFor } from '../model/job-settings.js';
import { isWaiting } from '../model/location.js';
import { type CheckedQueueOptions, checkEnqueueOptions, type EnqueueOptions } from '../model/options.js';
import { maxValueBytes, snapshotValue } from '../model/prepare-job.js';
import { checkJobVersion } from '../model/version.js';

/** The properties of a waiting job that `Queue.change` can update. Omitted properties are kept. */
export interface JobChange<Input = unknown> extends Pick<EnqueueOptions, 'runAt' | 'delayMs'> {
  /** The new value. The job's completed steps are dropped, because they were computed from the old value. */
  readonly value?: Input | undefined;
  /** The new priority, from 0 to 9. The job moves behind the waiting jobs of that priority. */
  readonly priority?: number | undefined;
}

/** Implements `Queue.change`. @returns the groups to promote, or undefined if the job is not waiting */
export async function changeJob(
  context: QueueContext,
  options: CheckedQueueOptions,
  {
    id,
    signal: abort,
    version,
  }: AbortOptions & { readonly id: string; readonly version: string | undefined },
  change: JobChange,
): Promise<readonly string[] | undefined> {
  const { client, layout } = context;
  const what = `${layout.title}: change`;
  checkOptions(change, ['value', 'runAt', 'delayMs', 'priority'], what);
  const { value, ...rest } = change;
  const { runAt, delayMs } = checkEnqueueOptions({ id, ...rest }, options, client.runtime.wallNow(), what);
  const { priority } = rest;
  const validate = async (): Promise<{ readonly value: unknown } | undefined> =>
    value === undefined
      ? undefined
      : snapshotValue(options, value, maxValueBytes, { call: what, what: `${what}: value` });
  const call = { key: layout.job(id), what, validate, signal: abort };
  return writeValidatedInOrder(client, call, async (snapshot, wait) => {
    const update = {
      ...(snapshot && {
        value: snapshot.value,
        isValidated: hasSchemaFor(snapshot.value, options) || undefined,
      }),
      ...(priority !== undefined && { priority }),
    };
    const rewrite = {
      cause: 'change',
      runAt,
      delayMs,
      ...(Object.keys(update).length > 0 && { update }),
    } as const;
    return editJob(context, id, wait, async ({ location, revision }) => {
      checkJobVersion(version, location);
      if (!isWaiting(location) || !location.body || location.modRevision === 0n) return undefined;
      const routing = { ...location.routing, ...update };
      const found = { location, revision };
      return (await context.form.rewriteWaiting(context, found, { ...rewrite, routing }, wait)) ?? conflict;
    });
  });
}
