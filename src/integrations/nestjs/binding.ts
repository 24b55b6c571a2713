import { Inject } from '@nestjs/common';
import type { Signal } from '../../base/cancellation.js';
import type { Conclave, Hold } from '../../index.js';
import { type DecoratedMethod, prototypesOf } from './method.js';

/** The application that a decorated instance belongs to. A process can run several applications. */
export interface Owner {
  readonly conclave: Conclave;
  /** Makes a shutdown wait for `work`, until `givenUp` aborts. */
  track<T>(title: string, work: Promise<T>, givenUp: Signal): Promise<T>;
  /** Runs the body of a `@Locked` method, and aborts `hold.signal` if a drain times out in the meantime. */
  whileHeld<T>(hold: Hold, body: () => Promise<T>): Promise<T>;
  /**
   * Registers an instance with the application.
   *
   * @throws Error if the instance has handlers and was created too late for them to start
   */
  admit(instance: object): void;
}

/**
 * Serves as both the property key and the provider token. Nest prints its description if the provider is
 * missing.
 */
export const ownerToken: unique symbol = Symbol(
  'ConclaveModule.forRoot(), which the conclave/nestjs decorators require',
);

/**
 * Makes Nest inject the owner into every instance of the class, in any scope, and fail at startup if there is
 * no owner.
 */
export function injectOwner({ prototype }: DecoratedMethod): void {
  if (Object.hasOwn(prototype, ownerToken)) return;
  Inject(ownerToken)(prototype, ownerToken);
  Object.defineProperty(prototype, ownerToken, {
    set(this: object, owner: Owner) {
      owner.admit(this);
      // Not enumerable, so that logging a provider does not print the client.
      Object.defineProperty(this, ownerToken, { value: owner, writable: true, configurable: true });
    },
  });
}

/** Sets the owner of an instance from `useFactory` or `useValue`, because Nest injects nothing into those. */
export function bindIfDecorated(instance: object, owner: Owner): void {
  if (prototypesOf(instance).some((prototype) => Object.hasOwn(prototype, ownerToken)))
    Reflect.set(instance, ownerToken, owner);
}

export interface Owned {
  readonly [ownerToken]?: Owner;
}

export function ownerOf(instance: Owned | undefined, { title }: DecoratedMethod): Owner {
  const owner = instance?.[ownerToken];
  if (owner) return owner;
  throw new Error(
    `${title} was not run because its instance has no connection. ` +
      'Call it on a provider that Nest created, and not before onModuleInit. A useFactory provider must be a singleton.',
  );
}
