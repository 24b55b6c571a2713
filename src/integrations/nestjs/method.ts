import { types } from 'node:util';

/** A method that has one of Conclave's decorators. */
export interface DecoratedMethod {
  readonly prototype: object;
  readonly key: string | symbol;
  readonly body: (...args: unknown[]) => unknown;
  /** The label used in messages, such as `@Locked on Orders.pay`. */
  readonly title: string;
}

/**
 * Parses the arguments that a decorator receives.
 *
 * @throws TypeError if the decorator is applied where it could never take effect
 */
export function decoratedMethod(
  decorator: string,
  [target, key, descriptor]: readonly [object, unknown, PropertyDescriptor?],
): DecoratedMethod {
  if (typeof key === 'object')
    throw new TypeError(
      `${decorator} requires "experimentalDecorators": true in tsconfig.json, as Nest does`,
    );
  const { name } = typeof target === 'function' ? target : target.constructor;
  if (typeof key !== 'string' && typeof key !== 'symbol')
    throw new TypeError(`${decorator} on the class ${name} has no effect. Apply it to a method.`);
  const title = `${decorator} on ${name}.${String(key)}`;
  const body: unknown = descriptor?.value;
  if (typeof target === 'function' || typeof body !== 'function')
    throw new TypeError(
      `${title} has no effect on a property, an accessor or a static method. Apply it to an instance method.`,
    );
  return { prototype: target, key, body: body as DecoratedMethod['body'], title };
}

/**
 * Checks the return value of a decorated method.
 *
 * @throws TypeError if the method returned lazy work, which would run without its lock or not at all
 */
export function checkResult({ title }: DecoratedMethod, result: unknown): unknown {
  const isObservable =
    typeof result === 'object' && result !== null && 'subscribe' in result && 'pipe' in result;
  if (!isObservable && !types.isGeneratorObject(result)) return result;
  throw new TypeError(
    `${title} returned an Observable or a generator, whose work has not run yet. Await it inside the method, for example with lastValueFrom().`,
  );
}

/** Returns the prototype chain, nearest first. */
export function prototypesOf(instance: object): object[] {
  const prototype = Reflect.getPrototypeOf(instance);
  return prototype ? [prototype, ...prototypesOf(prototype)] : [];
}
