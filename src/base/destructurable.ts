type Method = (...args: unknown[]) => unknown;

/** A method that is bound to one object. An object has few of them, so they form a list. */
interface Binding {
  readonly method: Method;
  readonly bound: Method;
  readonly next: Binding | undefined;
}

/**
 * The base class of objects that are passed to callbacks. Their methods keep working when they are
 * destructured, as in `({ value, step }) => step(...)`.
 *
 * These methods move from the prototype of their class to a proxy directly behind it, which binds a method
 * when it is first read. Binding in the constructor would allocate a dozen functions per job. Accessors on the
 * prototype would be simpler, but `mock.method` of `node:test` rejects them, and Sinon's stubs ignore them.
 */
export class Destructurable {
  #bindings: Binding | undefined;

  /**
   * Makes these methods destructurable. Call it in a static block, also for overrides. In that class, `super`
   * then finds the class's own version of them, so an override cannot call the method that it replaces.
   *
   * @internal
   */
  protected static bindOnAccess<T extends Destructurable>(prototype: T, names: readonly (keyof T)[]): void {
    const methods = Object.create(Object.getPrototypeOf(prototype) as object) as object;
    for (const name of names) {
      Object.defineProperty(methods, name, { value: prototype[name], writable: true, configurable: true });
      Reflect.deleteProperty(prototype, name);
    }
    const get = (_: object, name: PropertyKey, receiver: object): unknown => {
      const value: unknown = Reflect.get(methods, name, receiver);
      const isMethod = typeof value === 'function' && Object.hasOwn(methods, name);
      // The receiver may be a prototype, which yields the plain method.
      return isMethod && #bindings in receiver ? receiver.#bind(value as Method) : value;
    };
    Object.setPrototypeOf(prototype, new Proxy(methods, { get }));
  }

  #bind(method: Method): Method {
    for (let each = this.#bindings; each; each = each.next) if (each.method === method) return each.bound;
    const bound = withDefaultReceiver(method, this);
    this.#bindings = { method, bound, next: this.#bindings };
    return bound;
  }
}

const noInstance = {};

/** Calls a method without binding it, for hot paths. Overrides and spies still receive the call. */
export function callUnbound<Name extends string, T extends Record<Name, () => unknown>>(
  object: T,
  name: Name,
): ReturnType<T[Name]> {
  return Reflect.get(object, name, noInstance).call(object) as ReturnType<T[Name]>;
}

/** Like `method.bind(owner)`, except that `call` and `apply` can still select another object of its class. */
function withDefaultReceiver(method: Method, owner: object): Method {
  return function (this: unknown, ...args) {
    return method.apply(this === owner || this instanceof owner.constructor ? this : owner, args);
  };
}
