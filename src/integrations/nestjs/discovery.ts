import type { ModulesContainer } from '@nestjs/core';
import { declaredHandlers, type Handler, handlersOf } from './handler.js';
import { type DecoratedMethod, prototypesOf } from './method.js';

/**
 * An instance in Nest's container. For a provider that is not a singleton, the container holds an empty
 * placeholder.
 */
export interface Provided {
  readonly instance: object;
  readonly isSingleton: boolean;
}

export interface BoundHandler extends Handler {
  readonly instance: object;
}

/** Returns each instance once, even if it is provided under several tokens. */
export function providedBy(modules: ModulesContainer): Provided[] {
  const found = new Map<object, Provided>();
  for (const { providers, controllers, injectables, middlewares } of modules.values()) {
    for (const wrapper of [providers, controllers, injectables, middlewares].flatMap((each) => [
      ...each.values(),
    ])) {
      const instance: unknown = wrapper.instance;
      if (typeof instance !== 'object' || instance === null) continue;
      found.set(instance, {
        instance,
        isSingleton: wrapper.isDependencyTreeStatic() && !wrapper.isTransient,
      });
    }
  }
  return [...found.values()];
}

/**
 * Returns the handlers of the provided instances.
 *
 * @throws Error for a handler that could not run as declared
 */
export function handlersIn(provided: readonly Provided[]): BoundHandler[] {
  const found = new Map<string, BoundHandler>();
  for (const { instance, isSingleton } of provided) {
    for (const handler of handlersOf(instance)) {
      const { title, decorator, key } = handler;
      if (!isSingleton)
        throw new Error(
          `${title} would never run: its class is transient, is request-scoped, or injects a request-scoped provider. Move it to a singleton provider.`,
        );
      const body = Reflect.get(instance, key) as DecoratedMethod['body'];
      if (Reflect.hasMetadata('SCHEDULER_TYPE', body))
        throw new Error(
          `${title} also has @Cron, @Interval or @Timeout, which would call it in every replica. Use only @CronOnce.`,
        );
      const duplicate = found.get(decorator);
      if (duplicate)
        throw new Error(
          `${title} competes with ${duplicate.title} and may never run. Use each name once, and provide its class in only one module.`,
        );
      found.set(decorator, { ...handler, instance, body });
    }
  }
  return [...found.values()];
}

/** Returns the handlers of classes that are loaded but not provided by any module. */
export function handlersOutside(provided: readonly Provided[]): Handler[] {
  const used = new Set(provided.flatMap(({ instance }) => prototypesOf(instance)));
  return [...declaredHandlers.values()].flat().filter(({ prototype }) => !used.has(prototype));
}
