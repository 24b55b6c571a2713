import { afterAll, beforeAll, expect, expectTypeOf, it } from 'vitest';
import { type Conclave, connect, type Json, type NotJson } from '../../src/index.js';
import { useVirtualClock } from '../support/virtual-clock.js';

// Most of it is tested by the compiler: `npm run check`.

interface Mail {
  readonly to: string;
  readonly cc?: string;
  readonly parts?: readonly Mail[];
}

type JsonValue = string | number | boolean | null | JsonValue[] | { [name: string]: JsonValue };
type Any = ReturnType<typeof JSON.parse>;
type Branded = string & { readonly brand: 'id' };

declare enum Colour {
  red = 'red',
}

declare class Point {
  readonly x: number;
  move(): void;
}

useVirtualClock();

let conclave: Conclave;

beforeAll(async () => {
  conclave = await connect('memory:');
});

afterAll(() => conclave.close());

it('what JSON does not change is JSON', () => {
  expectTypeOf<Json<Mail>>().toBeUnknown();
  expectTypeOf<Json<JsonValue>>().toBeUnknown();
  expectTypeOf<Json<Any>>().toBeUnknown();
  expectTypeOf<Json<unknown[]>>().toBeUnknown();
  expectTypeOf<Json<Branded | Colour | null>>().toBeUnknown();
  expectTypeOf<Json<{ readonly to: string | undefined }>>().toBeUnknown();
  expectTypeOf<Json<readonly [string, Mail]>>().toBeUnknown();
  expectTypeOf<NotJson<Mail>>().toBeNever();
});

it('what JSON changes is not, however deep it lies', () => {
  expectTypeOf<Json<Date>>().toBeNever();
  expectTypeOf<Json<{ readonly mails: readonly { readonly at?: Date | null }[] }>>().toBeNever();
  expectTypeOf<Json<Map<string, string>>>().toBeNever();
  expectTypeOf<Json<Uint8Array>>().toBeNever();
  expectTypeOf<Json<Point>>().toBeNever();
  expectTypeOf<Json<{ readonly cents: bigint }>>().toBeNever();
  expectTypeOf<Json<{ readonly then: () => void }>>().toBeNever();
  expectTypeOf<Json<(string | undefined)[]>>().toBeNever();
  expectTypeOf<NotJson<Date>>().toBeUnknown();
});

it('a type that is not known yet may be any', async () => {
  const stored = async <Value>(fallback: Value): Promise<Value> => {
    const value = conclave.config<Value>('any', { fallback });
    await value.ready();
    return value.current;
  };
  expect(await stored<Mail>({ to: 'ada' })).toEqual({ to: 'ada' });
});

it('programs that name a type that JSON changes go on', async () => {
  /* eslint-disable @typescript-eslint/no-deprecated -- this is what it says of them */
  const dates = conclave.queue<Date>('dates');
  const config = conclave.config('date', { fallback: { at: new Date(0) } });
  expectTypeOf(conclave.settings<Date>('dates').current).toEqualTypeOf<ReadonlyMap<string, Date>>();
  /* eslint-enable @typescript-eslint/no-deprecated */
  expectTypeOf(config.current.at).toEqualTypeOf<Date>();
  await dates.enqueue(new Date(0));
  expect((await dates.receive()).value).toBe('1970-01-01T00:00:00.000Z');
  expect(config.current.at).toBe('1970-01-01T00:00:00.000Z');
});
