import { inspect } from 'node:util';
import { callbackStorage } from '../../base/callback-context.js';
import { abortOn, Cancellation } from '../../base/cancellation.js';
import { checkPositiveDuration } from '../../base/numbers.js';
import { checkOptions, checkTimeout } from '../../base/wait.js';
import { enclosingCallbacks } from '../../core/session/tasks.js';
import type { AcquireOptions, Hold, LockOptions } from '../../index.js';
import { injectOwner, type Owned, ownerOf } from './binding.js';
import { handlersOf } from './handler.js';
import { checkResult, decoratedMethod, type DecoratedMethod } from './method.js';

/** The name of a mutex, or the names of several mutexes that are acquired together, as with `multiLock`. */
export type LockNames = string | readonly string[];

export interface LockedOptions extends LockOptions, Pick<AcquireOptions, 'maxHoldMs'> {
  /**
   * How long a call waits for the lock before it rejects with `WaitTimeoutError`, in milliseconds.
   *
   * @default Infinity
   */
  readonly timeoutMs?: number | undefined;
}

/**
 * A decorator for methods that return a promise. Callers of a synchronous method would not expect to wait for
 * a lock.
 */
export type AsyncMethodDecorator = <T extends (...args: never[]) => Promise<unknown>>(
  target: object,
  key: string | symbol,
  descriptor: TypedPropertyDescriptor<T>,
) => void;

const holds = callbackStorage<Hold>();
const lockedKey = Symbol('locked');

/**
 * Runs each call of a method under a mutex, with the same behavior and errors as `conclave.mutex(name).run`.
 * Inside the method, {@link currentHold} returns the hold.
 *
 * @param names the lock names, or a function that derives them from the arguments of the call
 * @throws TypeError or RangeError for invalid arguments, if the target is not an instance method, or if the
 *   method already has `@Locked`
 */
export function Locked(
  names: LockNames | ((...args: never[]) => LockNames),
  options: LockedOptions = {},
): AsyncMethodDecorator {
  return (target, key, descriptor: PropertyDescriptor) => {
    const method = decoratedMethod('@Locked', [target, key, descriptor]);
    const { title, body } = method;
    if (typeof names !== 'function') checkNames(names, title);
    checkOptions(options, ['timeoutMs', 'maxHoldMs', 'reentrant', 'lockDelayMs'], title);
    const { timeoutMs = Infinity, maxHoldMs = Infinity, ...lockOptions } = options;
    checkTimeout(timeoutMs, `${title}: timeoutMs`);
    checkPositiveDuration(maxHoldMs, `${title}: maxHoldMs`);
    if (Reflect.hasOwnMetadata(lockedKey, target, key))
      throw new TypeError(
        `${title} is applied twice, and acquiring locks one by one can deadlock. Pass an array of names to a single @Locked.`,
      );
    Reflect.defineMetadata(lockedKey, true, target, key);
    injectOwner(method);

    async function locked(this: Owned | undefined, ...args: never[]): Promise<unknown> {
      const owner = ownerOf(this, method);
      const { conclave } = owner;
      const lockNames = typeof names === 'function' ? checkNames(names(...args), title) : names;
      const lock =
        typeof lockNames === 'string'
          ? conclave.mutex(lockNames, lockOptions)
          : conclave.multiLock(lockNames, lockOptions);
      const givenUp = new Cancellation();
      const work = (hold: Hold): unknown => {
        const task = enclosingCallbacks().at(-1);
        if (task) abortOn(givenUp, [task.givenUp]);
        return owner.whileHeld(hold, () => holds.run(hold, async () => await body.apply(this, args)));
      };
      const signal = this && handlerSignal(this, method, args[0]);
      const running = lock.run(work, { timeoutMs, maxHoldMs, signal });
      return checkResult(method, await owner.track(title, running, givenUp));
    }
    // `@Cron`, `@Post` and `@UseGuards` store their metadata on the function. Copy it, or they would silently
    // do nothing.
    for (const each of Reflect.getOwnMetadataKeys(body))
      Reflect.defineMetadata(each, Reflect.getOwnMetadata(each, body), locked);
    descriptor.value = Object.defineProperties(locked, {
      name: { value: body.name },
      length: { value: body.length },
    });
  };
}

/**
 * Returns the hold of the innermost enclosing `@Locked` call, which provides `fencingToken`, `signal` and
 * `guard()`.
 *
 * @throws Error if called outside a `@Locked` method
 */
export function currentHold(): Hold {
  const hold = holds.getStore();
  if (hold) return hold;
  throw new Error(
    'currentHold() was called outside a @Locked method, where there is no hold. Call it inside the method.',
  );
}

/**
 * Returns the signal that aborts a handler's wait for its lock. Without it, the handler could start long
 * after its job or leadership has passed to another process, or during a shutdown.
 */
function handlerSignal(
  instance: object,
  { key }: DecoratedMethod,
  hold: Hold | undefined,
): AbortSignal | undefined {
  return handlersOf(instance).some((handler) => handler.key === key) ? hold?.stopping : undefined;
}

function checkNames(names: LockNames, title: string): LockNames {
  const all = [names].flat();
  if (all.length > 0 && all.every((name) => typeof name === 'string' && name !== '')) return names;
  throw new TypeError(
    `${title}: the lock name must be a non-empty string or an array of them, got ${inspect(names)}`,
  );
}
