import { weakMemo } from '../../base/collections.js';
import { didYouMean } from '../../base/did-you-mean.js';
import { expectedJobTypes } from '../../base/error-summary.js';
import type { JsonOnly } from '../../base/json.js';
import {
  checkSchema,
  type InputOf,
  type OutputOf,
  type SchemaResult,
  type StandardSchema,
} from '../../base/schema.js';

/**
 * The declaration of one job type, as `jobType` returns it.
 *
 * @typeParam T the fields of the job's value besides `type`, or the schema that validates the value
 * @typeParam Result what the job's handler returns
 */
export interface JobType<T = unknown, Result = unknown> {
  readonly schema: StandardSchema | undefined;
  /** Used only for type inference. */
  readonly types?: { readonly value: T; readonly result: Result };
}

/** The job types of a queue, by name. */
export type JobTypes = Readonly<Record<string, JobType>>;

/** The names in a queue's job types. */
export type JobTypeName<Types extends JobTypes> = keyof Types & string;

/** The value that you enqueue for the job type `Name`, or for any type if it is omitted. */
export type JobInput<Types extends JobTypes, Name extends string = JobTypeName<Types>> = {
  [Each in Name]: { readonly type: Each } & InputOf<Declared<Types, Each>['value']>;
}[Name];

/** The value that a handler receives for the job type `Name`, or for any type if it is omitted. */
export type JobOutput<Types extends JobTypes, Name extends string = JobTypeName<Types>> = {
  [Each in Name]: { readonly type: Each } & OutputOf<Declared<Types, Each>['value']>;
}[Name];

/** The result of the job type `Name`, or of any type if it is omitted. */
export type JobResult<Types extends JobTypes, Name extends string = JobTypeName<Types>> = Declared<
  Types,
  Name
>['result'];

type Declared<Types extends JobTypes, Name extends string> = NonNullable<Types[Name]['types']>;

/**
 * Declares a job type for the `types` option of a queue, as in `jobType<{ to: string }, string>()`. The fields of
 * its values are not checked at runtime.
 */
export function jobType<
  Value extends object & JsonOnly<Value> = object,
  Result extends JsonOnly<Result> = unknown,
>(): JobType<Value, Result>;
/**
 * Declares a job type whose values are validated by a schema, as in `jobType<typeof mail, string>(mail)`. The
 * schema receives the whole value, including its `type`, and must return an object.
 *
 * @throws TypeError if it is not a Standard Schema
 */
export function jobType<
  Schema extends StandardSchema<unknown, object>,
  Result extends JsonOnly<Result> = unknown,
>(schema: Schema): JobType<Schema, Result>;
export function jobType(schema?: StandardSchema): JobType {
  return { schema: schema === undefined ? undefined : checkSchema(schema, 'jobType: schema') };
}

/** Returns the types if they are a non-empty object of `jobType` declarations. @throws TypeError otherwise */
export function checkJobTypes(types: JobTypes, what: string): JobTypes {
  const example = 'such as { mail: jobType(), resize: jobType(schema) }';
  if (!isRecord(types) || Object.keys(types).length === 0)
    throw new TypeError(`${what} must be an object with at least one job type, ${example}`);
  for (const [name, type] of Object.entries<unknown>(types))
    if (!isRecord(type) || !('schema' in type))
      throw new TypeError(`${what}: ${JSON.stringify(name)} must be declared with jobType, ${example}`);
  return types;
}

/**
 * Returns the schema that accepts the values of these job types. The same types get the same schema, so that their
 * queues share `receive` calls.
 */
export const schemaOfTypes: (types: JobTypes) => StandardSchema = weakMemo((types) => ({
  '~standard': { version: 1, vendor: 'conclave', validate: (value) => validateJob(types, value) },
}));

function validateJob(
  types: JobTypes,
  value: unknown,
): SchemaResult<unknown> | Promise<SchemaResult<unknown>> {
  const type = isRecord(value) ? value['type'] : undefined;
  if (typeof type !== 'string' || !Object.hasOwn(types, type)) return unknownType(type, Object.keys(types));

  const schema = types[type]?.schema;
  if (!schema) return { value };
  const result = schema['~standard'].validate(value);
  return 'then' in result ? result.then((each) => withType(each, type)) : withType(result, type);
}

/** Checks whether a value names a type that is not declared, and that a newer worker may therefore know. */
export function hasUndeclaredType(value: unknown, types: JobTypes): boolean {
  return isRecord(value) && typeof value['type'] === 'string' && !Object.hasOwn(types, value['type']);
}

/** Checks whether a value names a type that is declared with a schema. */
export function hasTypeSchema(value: unknown, types: JobTypes): boolean {
  return isRecord(value) && typeof value['type'] === 'string' && types[value['type']]?.schema !== undefined;
}

function unknownType(type: unknown, names: readonly string[]): SchemaResult<unknown> {
  const expected = `${expectedJobTypes} ${names.join(', ')}`;
  const message =
    typeof type === 'string'
      ? `${expected}, got ${JSON.stringify(type)}${didYouMean(type, names)}`
      : `${expected}. Enqueue an object such as { type: ${JSON.stringify(names[0])} }`;
  return { issues: [{ message, path: ['type'] }] };
}

/** Restores the `type` in a schema's output, because most schemas strip the fields that they do not declare. */
function withType(result: SchemaResult<unknown>, type: string): SchemaResult<unknown> {
  if (result.issues) return result;
  const { value } = result;
  if (!isRecord(value))
    return { issues: [{ message: `the schema of job type ${JSON.stringify(type)} must return an object` }] };
  if (value['type'] === type) return result;
  // A copy of a class instance would lose its methods.
  const isPlain = Object.getPrototypeOf(value) === Object.prototype;
  return { value: isPlain ? { ...value, type } : Object.assign(value, { type }) };
}

function isRecord(value: unknown): value is Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
