import * as v from 'valibot';
import { describe, expect, expectTypeOf, it } from 'vitest';
import * as z from 'zod';
import { InvalidValueError, isConclaveError } from '../../src/base/errors.js';
import {
  checkSchema,
  type InferInput,
  type InferOutput,
  type SchemaResult,
  type StandardSchema,
  validate,
} from '../../src/base/schema.js';

type ValidationResult = SchemaResult<number> | Promise<SchemaResult<number>>;

function schema(validate: (value: unknown) => ValidationResult): StandardSchema<unknown, number> {
  return { '~standard': { version: 1, vendor: 'test', validate } };
}

async function rejection(schema: StandardSchema, value: unknown): Promise<InvalidValueError> {
  const error: unknown = await validate(schema, value, 'job "17"').catch((reason: unknown) => reason);
  if (!(error instanceof InvalidValueError)) throw new Error(`refused with ${String(error)}`);
  return error;
}

describe('a schema', () => {
  it.each([
    ['synchronously', (value: unknown) => ({ value: Number(value) })],
    ['asynchronously', async (value: unknown) => ({ value: Number(value) })],
  ])('that validates %s returns its output value', async (_, result) => {
    expect(await validate(schema(result), '5', 'it')).toBe(5);
  });

  it('that rejects a value produces an error with the path and message of each issue', async () => {
    const issues = [
      { message: 'must be positive', path: ['items', 0, { key: 'unit price' }, { key: 'é' }] },
      { message: 'is missing', path: ['name'] },
      { message: 'is strange', path: [] },
    ];
    const error = await rejection(
      schema(() => ({ issues })),
      {},
    );

    expect(error.message).toBe(
      'job "17" is not valid: items[0]["unit price"].é: must be positive; name: is missing; is strange',
    );
    expect(error.issues).toEqual([
      { message: 'must be positive', path: ['items', 0, 'unit price', 'é'] },
      { message: 'is missing', path: ['name'] },
      { message: 'is strange' },
    ]);
    expect(isConclaveError(error, 'INVALID_VALUE')).toBe(true);
  });

  it('that reports many issues lists the first few in the message and all of them in the error', async () => {
    const issues = Array.from({ length: 1_000 }, (_, i) => ({ message: `wrong ${i}` }));
    const error = await rejection(
      schema(async () => ({ issues })),
      {},
    );
    expect(error.message).toMatch(/wrong 0\W+wrong 1\W+wrong 2\D+997\D*$/);
    expect(error.issues).toHaveLength(1_000);
  });

  it('that reports an empty list of issues still rejects the value', async () => {
    const error = await rejection(
      schema(() => ({ issues: [] })),
      {},
    );
    expect(error.message).toContain('job "17"');
    expect(error.issues).toEqual([]);
  });

  it('does not leak secrets from the value into the error', async () => {
    const path = [{ key: 'password', input: { password: 'secret' }, value: 'secret' }];
    const error = await rejection(
      schema(() => ({ issues: [{ message: 'too short', path }] })),
      {},
    );
    expect(JSON.stringify(error)).not.toContain('secret');
  });

  it.each([
    ['throws', () => Promise.reject(new Error('no connection')), 'no connection'],
    ['throws a non-Error value', () => Promise.reject('no connection'), 'no connection'],
    ['returns undefined', () => undefined as unknown as ValidationResult, 'schema'],
    ['returns null', () => null as unknown as ValidationResult, 'schema'],
  ])('that %s rejects the value with a cause', async (_, validate, message) => {
    const error = await rejection(schema(validate), {});
    expect(error.message).toMatch(new RegExp(`job "17".*${message}`));
    expect(error).toMatchObject({
      issues: [{ message: expect.stringContaining(message) as unknown }],
      cause: expect.anything() as unknown,
    });
  });

  it('that throws synchronously rejects the value', async () => {
    const cause = new TypeError('x is not a function');
    const throwing = schema(() => {
      throw cause;
    });
    expect(await rejection(throwing, {})).toMatchObject({ cause, issues: [{ message: cause.message }] });
  });
});

describe('a Standard Schema library', () => {
  const zod = z.object({ name: z.string(), tries: z.coerce.number().default(3) });
  const valibot = v.object({
    name: v.string(),
    tries: v.optional(v.pipe(v.string(), v.transform(Number)), '3'),
  });
  const laterZod = zod.refine(async ({ name }) => name !== 'taken', { path: ['name'], error: 'is taken' });
  const laterValibot = v.pipeAsync(
    valibot,
    v.forwardAsync(
      v.checkAsync(async ({ name }) => name !== 'taken', 'is taken'),
      ['name'],
    ),
  );

  it.each([
    ['zod', zod],
    ['zod, asynchronous', laterZod],
    ['valibot', valibot],
    ['valibot, asynchronous', laterValibot],
  ])('validates and transforms values: %s', async (_, each) => {
    expect(await validate(checkSchema(each, 'schema'), { name: 'a', tries: '5' }, 'it')).toEqual({
      name: 'a',
      tries: 5,
    });
    expect(await validate(each, { name: 'a' }, 'it')).toEqual({ name: 'a', tries: 3 });
    expect((await rejection(each, { name: 5 })).issues).toMatchObject([{ path: ['name'] }]);
  });

  it.each([
    ['zod', laterZod],
    ['valibot', laterValibot],
  ])('reports asynchronous issues: %s', async (_, each) => {
    expect((await rejection(each, { name: 'taken' })).issues).toEqual([
      { message: 'is taken', path: ['name'] },
    ]);
  });

  it('provides the inferred input and output types', () => {
    expectTypeOf<InferInput<typeof valibot>>().toEqualTypeOf<{ name: string; tries?: string | undefined }>();
    expectTypeOf<InferOutput<typeof valibot>>().toEqualTypeOf<{ name: string; tries: number }>();
    expectTypeOf<InferInput<typeof zod>>().toEqualTypeOf<{ name: string; tries?: unknown }>();
    expectTypeOf<InferOutput<typeof zod>>().toEqualTypeOf<{ name: string; tries: number }>();
    expectTypeOf(validate<typeof zod>).returns.resolves.toEqualTypeOf<{ name: string; tries: number }>();
  });
});

describe('checkSchema', () => {
  it('accepts a schema that is a function', () => {
    const callable = Object.assign(
      () => {},
      schema(() => ({ value: 1 })),
    );
    expect(checkSchema(callable, 'schema')).toBe(callable);
  });

  it.each([
    undefined,
    null,
    'string',
    {},
    () => true,
    { '~standard': null },
    { '~standard': { version: 1 } },
    { '~standard': { version: 2, validate: () => ({}) } },
    { '~standard': { version: 1, validate: 'yes' } },
  ])('rejects a value that is not a schema: %j', (other) => {
    expect(() => checkSchema(other as unknown as StandardSchema, 'queue "q": schema')).toThrow(
      'queue "q": schema',
    );
    expect(() => checkSchema(other as unknown as StandardSchema, 'it')).toThrow(TypeError);
  });
});
