/**
 * The settings that a producer stores with a job, and how they combine with the options of its worker. An option
 * that only one side sets applies. If both do, the producer decides on retries, and the worker on retention
 * (`QueueRetention`).
 */
import type { WithDefaults } from '../../base/with-defaults.js';
import { hasTypeSchema } from './job-types.js';
import { type CheckedEnqueueOptions, type CheckedQueueOptions, defaultBackoff } from './options.js';
import type { Backoff, JobRecord, JobSettings } from './records.js';

const defaultAttempts = 3;

/** Returns the settings to store with a value that the caller validates. */
export function settingsFor(
  value: unknown,
  options: Pick<CheckedEnqueueOptions, 'attempts' | 'backoff'>,
  queueOptions: CheckedQueueOptions,
): JobSettings {
  const unset = (['attempts', 'backoff'] as const).filter((name) => options[name] === undefined);
  const { keepMs } = queueOptions;
  return {
    attempts: options.attempts ?? defaultAttempts,
    backoff: options.backoff ?? defaultBackoff,
    ...(unset.length > 0 && { unset }),
    ...(keepMs !== undefined && { keepMs }),
    ...(hasSchemaFor(value, queueOptions) && { isValidated: true }),
  };
}

/** Checks whether a schema covers the value. A job type without one accepts any fields. */
export function hasSchemaFor(value: unknown, { schema, types }: CheckedQueueOptions): boolean {
  return types ? hasTypeSchema(value, types) : schema !== undefined;
}

/** Returns the number of failed attempts after which a job is dead-lettered. */
export function maxAttemptsOf(body: JobSettings, { workerAttempts }: JobRecord): number {
  return (isUnset(body, 'attempts') ? workerAttempts : undefined) ?? body.attempts;
}

export function backoffOf(
  body: JobSettings,
  worker: WithDefaults<Backoff> | undefined,
): WithDefaults<Backoff> {
  return (isUnset(body, 'backoff') ? worker : undefined) ?? body.backoff;
}

function isUnset({ unset }: JobSettings, name: 'attempts' | 'backoff'): boolean {
  return Array.isArray(unset) && unset.includes(name);
}
