import { isObject } from './collections.js';
import { InvalidValueError, type ValueIssue } from './errors.js';
import { errorMessage } from './thrown.js';

/**
 * A validation schema that implements Standard Schema version 1 (https://standardschema.dev). Wherever
 * Conclave accepts a schema, you can pass one from zod, valibot, arktype or any other compliant library.
 */
export interface StandardSchema<Input = unknown, Output = Input> {
  readonly '~standard': {
    readonly version: 1;
    /** The name of the schema library. */
    readonly vendor: string;
    readonly validate: (value: unknown) => SchemaResult<Output> | Promise<SchemaResult<Output>>;
    /** Used only for type inference. */
    readonly types?: { readonly input: Input; readonly output: Output } | undefined;
  };
}

/** The result of a schema's `validate`: either the value, possibly transformed, or a list of issues. */
export type SchemaResult<Output> =
  | { readonly value: Output; readonly issues?: undefined }
  | { readonly issues: readonly SchemaIssue[] };

export interface SchemaIssue {
  readonly message: string;
  readonly path?: readonly (PropertyKey | { readonly key: PropertyKey })[] | undefined;
}

/** The input type of a schema. */
export type InferInput<Schema extends StandardSchema> = NonNullable<Schema['~standard']['types']>['input'];
/** The output type of a schema. Defaults and transforms can make it differ from the input type. */
export type InferOutput<Schema extends StandardSchema> = NonNullable<Schema['~standard']['types']>['output'];

/** The type that you enqueue in a `Queue<T>`: the input type of `T` if it is a schema, or else `T` itself. */
export type InputOf<T> = TypesOf<T>['input'];
/**
 * The type that workers receive from a `Queue<T>`: the output type of `T` if it is a schema, or else `T`
 * itself.
 */
export type OutputOf<T> = [Members<T>] extends [StandardSchema] ? InferOutput<Members<T>> : T;

/**
 * Kept separate from `OutputOf` so that code that is generic over `Schema` can pass an `InferInput<Schema>`
 * to a `Queue<Schema>`.
 */
type TypesOf<T> = [Members<T>] extends [StandardSchema]
  ? NonNullable<Members<T>['~standard']['types']>
  : { readonly input: T; readonly output: T };

/**
 * Structurally identical to `T`. If `T` were used directly, a `Queue<A>` would be assignable to a `Queue<B>`
 * only when `A` is assignable to `B`, which is false for a schema and the type that it describes.
 */
type Members<T> = { [Name in keyof T]: T[Name] };

/** The maximum number of issues listed in a message. Every element of a long array may have its own issue. */
const maxListedIssues = 3;

/** Returns the schema if it implements Standard Schema version 1. @throws TypeError otherwise */
export function checkSchema<Schema extends StandardSchema>(schema: Schema, what: string): Schema {
  const standard = standardOf(schema);
  if (!isObject(standard) || !('validate' in standard)) {
    throw new TypeError(`${what} must be a Standard Schema (for example from zod, valibot or arktype)`);
  }
  const { version, validate } = standard as { readonly version?: unknown; readonly validate: unknown };
  if (version !== 1)
    throw new TypeError(`${what}: Standard Schema version ${String(version)} is not supported`);
  if (typeof validate !== 'function') throw new TypeError(`${what}: validate must be a function`);
  return schema;
}

/**
 * Validates a value with a synchronous or asynchronous schema, and resolves with the schema's output.
 *
 * @param what describes the value in error messages, such as `job "17"`
 * @throws InvalidValueError if the schema rejects the value or throws (the thrown error is the `cause`)
 */
export async function validate<Schema extends StandardSchema>(
  schema: Schema,
  value: unknown,
  what: string,
): Promise<InferOutput<Schema>> {
  return validateMaybeSync(schema, value, what);
}

/**
 * Like `validate`, and throws the same errors, but returns the result directly if the schema is synchronous.
 */
export function validateMaybeSync<Schema extends StandardSchema>(
  schema: Schema,
  value: unknown,
  what: string,
): InferOutput<Schema> | Promise<InferOutput<Schema>> {
  const failed = (error: unknown): never => {
    const issue = { message: errorMessage(error) };
    throw new InvalidValueError(`${what} could not be validated: ${describe([issue])}`, [issue], {
      cause: error,
    });
  };
  let result: ReturnType<StandardSchema['~standard']['validate']>;
  try {
    result = schema['~standard'].validate(value);
  } catch (error) {
    return failed(error);
  }
  const unwrap = (outcome: SchemaResult<unknown>): InferOutput<Schema> => {
    if (!isObject(outcome)) return failed(new TypeError('the schema returned no result'));
    return outputOf(outcome, what);
  };
  return isObject(result) && 'then' in result
    ? Promise.resolve(result).catch(failed).then(unwrap)
    : unwrap(result);
}

function outputOf(result: SchemaResult<unknown>, what: string): unknown {
  if (result.issues === undefined) return result.value;
  const issues = result.issues.map(toIssue);
  throw new InvalidValueError(`${what} is not valid: ${describe(issues)}`, issues);
}

/**
 * Returns the schema's `~standard` property. Accepts functions too, because in some libraries a schema is a
 * function.
 */
function standardOf(schema: unknown): unknown {
  if (!isObject(schema) && typeof schema !== 'function') return undefined;
  return '~standard' in schema ? schema['~standard'] : undefined;
}

/**
 * Keeps only the keys of the path, because some libraries attach the whole value, which may contain secrets.
 */
function toIssue({ message, path }: SchemaIssue): ValueIssue {
  const keys = path?.map((segment) => (typeof segment === 'object' ? segment.key : segment));
  return keys && keys.length > 0 ? { message, path: keys } : { message };
}

function describe(issues: readonly ValueIssue[]): string {
  if (issues.length === 0) return 'no reason given';
  const named = issues.slice(0, maxListedIssues).map(({ message, path }) => {
    return path ? `${pathText(path)}: ${message}` : message;
  });
  const others = issues.length - named.length;
  return named.join('; ') + (others > 0 ? `; and ${others} more` : '');
}

/** Formats a path in JavaScript notation, such as `items[0].price`. */
function pathText(path: readonly PropertyKey[]): string {
  const text = path.map((key) => {
    if (typeof key === 'string' && /^[\p{L}_$][\p{L}\p{N}_$]*$/u.test(key)) return `.${key}`;
    return `[${typeof key === 'string' ? JSON.stringify(key) : String(key)}]`;
  });
  return text.join('').replace(/^\./, '');
}
