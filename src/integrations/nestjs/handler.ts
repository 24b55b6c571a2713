import type { Conclave, Delivery, Hold, Runtime } from '../../index.js';
import { injectOwner } from './binding.js';
import { decoratedMethod, type DecoratedMethod, prototypesOf } from './method.js';

/** The context that the application passes to a handler. */
export interface HandlerContext {
  readonly conclave: Conclave;
  readonly application: string | undefined;
  readonly runtime: Runtime;
  /** Calls the method, including all its other decorators. */
  readonly call: (hold: Hold) => Promise<unknown>;
  readonly onError: (error: unknown, job?: Delivery) => void;
}

/**
 * Runs until `signal` aborts or the client shuts down, and its callbacks have finished. With an already aborted
 * signal, it only validates its options, as `work` and `lead` do.
 */
export type HandlerLoop = (options: {
  readonly signal?: AbortSignal;
  readonly drain?: true | undefined;
  readonly drainTimeoutMs: number;
}) => Promise<void>;

/** A method that Conclave calls for a leadership or a job. */
export interface Handler extends DecoratedMethod {
  /** The decorator as written, such as `@Processor("mails")`. It must be unique within an application. */
  readonly decorator: string;
  readonly prepare: (context: HandlerContext) => HandlerLoop[] | Promise<HandlerLoop[]>;
}

/**
 * Handlers are recorded by class and method name, not on the function, because a later decorator may replace
 * the function.
 */
export const declaredHandlers: Map<object, readonly Handler[]> = new Map();

export function decoratorText(kind: string, name: string): string {
  return `${kind}(${JSON.stringify(name)})`;
}

export function handlerDecorator(kind: string, name: string, prepare: Handler['prepare']): MethodDecorator {
  if (typeof name !== 'string' || name === '')
    throw new TypeError(`${kind} requires a name, which must be a non-empty string`);
  const decorator = decoratorText(kind, name);
  return (...decoratorArgs) => {
    const method = decoratedMethod(decorator, decoratorArgs);
    injectOwner(method);
    const others = declaredHandlers.get(method.prototype) ?? [];
    declaredHandlers.set(method.prototype, [...others, { ...method, decorator, prepare }]);
  };
}

/**
 * Returns the handlers of an instance, including inherited ones, unless a subclass decorates the same method.
 */
export function handlersOf(instance: object): Handler[] {
  const handlers: Handler[] = [];
  for (const prototype of prototypesOf(instance)) {
    const own = declaredHandlers.get(prototype) ?? [];
    handlers.push(...own.filter(({ key }) => !handlers.some((nearer) => nearer.key === key)));
  }
  return handlers;
}
