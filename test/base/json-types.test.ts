import { afterAll, beforeAll, expect, expectTypeOf, it } from 'vitest';
import { type Conclave, connect, type Json } from '../../src/index.js';
import { useVirtualClock } from '../support/virtual-clock.js';

// Most of these assertions are checked by the compiler (`npm run check`).

interface Mail {
  readonly to: string;
  readonly cc?: string;
  readonly parts?: readonly Mail[];
}

type JsonValue = string | number | boolean | null | JsonValue[] | { [name: string]: JsonValue };
type Any = ReturnType<typeof JSON.parse>;
type Branded = string & { readonly brand: 'id' };

declare enum Color {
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

it('Json accepts types that survive a JSON round trip', () => {
  expectTypeOf<Json<Mail>>().toBeUnknown();
  expectTypeOf<Json<JsonValue>>().toBeUnknown();
  expectTypeOf<Json<Any>>().toBeUnknown();
  expectTypeOf<Json<unknown[]>>().toBeUnknown();
  expectTypeOf<Json<Branded | Color | null>>().toBeUnknown();
  expectTypeOf<Json<{ readonly to: string | undefined }>>().toBeUnknown();
  expectTypeOf<Json<readonly [string, Mail]>>().toBeUnknown();
});

it('Json rejects types that a JSON round trip changes, at any depth', () => {
  expectTypeOf<Json<Date>>().toBeNever();
  expectTypeOf<Json<{ readonly mails: readonly { readonly at?: Date | null }[] }>>().toBeNever();
  expectTypeOf<Json<Map<string, string>>>().toBeNever();
  expectTypeOf<Json<Uint8Array>>().toBeNever();
  expectTypeOf<Json<Point>>().toBeNever();
  expectTypeOf<Json<{ readonly cents: bigint }>>().toBeNever();
  expectTypeOf<Json<{ readonly then: () => void }>>().toBeNever();
  expectTypeOf<Json<(string | undefined)[]>>().toBeNever();
});

it('an unresolved type parameter is accepted', async () => {
  const stored = async <Value>(fallback: Value): Promise<Value> => {
    const value = conclave.config<Value>('any', { fallback });
    await value.ready();
    return value.current;
  };
  expect(await stored<Mail>({ to: 'ada' })).toEqual({ to: 'ada' });
});

it('a type that JSON changes does not compile, because its values would arrive as strings', async () => {
  // @ts-expect-error -- JSON does not preserve a Date
  const dates = conclave.queue<Date>('dates');
  // @ts-expect-error -- JSON does not preserve a Date
  conclave.settings<Date>('dates');
  // @ts-expect-error -- JSON does not preserve a Date
  const config = conclave.config('date', { fallback: { at: new Date(0) } });
  await dates.enqueue(new Date(0));
  expect((await dates.receive()).value).toBe('1970-01-01T00:00:00.000Z');
  expect(config.current).toEqual({ at: '1970-01-01T00:00:00.000Z' });
});
