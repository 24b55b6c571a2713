import { checkSchema, type StandardSchema } from '../../base/schema.js';
import { checkOptions, checkSignal } from '../../base/wait.js';

export interface ConfigOptions<Schema extends StandardSchema = StandardSchema, Fallback = unknown> {
  /**
   * Validates each value when it is read and before it is stored.
   *
   * @default any value that JSON can represent
   */
  readonly schema?: Schema | undefined;
  /**
   * The value to use until a valid one is stored. Specify it as it would be stored, before any schema
   * transform.
   *
   * @default none, so `ready` rejects with `NotFoundError` if no value is stored, or with `InvalidValueError`
   *   if the stored value is invalid
   */
  readonly fallback?: Fallback | undefined;
}

export interface SettingsOptions<Schema extends StandardSchema = StandardSchema> {
  /**
   * Validates each setting separately.
   *
   * @default any value that JSON can represent
   */
  readonly schema?: Schema | undefined;
}

export interface ReadOptions {
  /** Aborts the iteration with the signal's reason. */
  readonly signal?: AbortSignal | undefined;
}

/** @throws TypeError */
export function checkConfigOptions(options: ConfigOptions, known: readonly string[], what: string): void {
  checkOptions(options, known, what);
  if (options.schema !== undefined) checkSchema(options.schema, `${what}: schema`);
}

/**
 * @returns the signal
 * @throws TypeError; the signal's reason if it has already aborted
 */
export function checkReadOptions(options: ReadOptions, what: string): AbortSignal | undefined {
  checkOptions(options, ['signal'], what);
  return checkSignal(options, what);
}
