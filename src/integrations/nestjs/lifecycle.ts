import type { Server } from 'node:http';
import * as nest from '@nestjs/common';
import type {
  OnApplicationBootstrap,
  OnApplicationShutdown,
  OnModuleDestroy,
  OnModuleInit,
} from '@nestjs/common';
import type { AbstractHttpAdapter, ModulesContainer } from '@nestjs/core';
import { isConclaveError } from '../../base/errors.js';
import { flushTelemetry } from '../../base/flush.js';
import { systemRuntime } from '../../base/runtime.js';
import { settledWithin } from '../../base/wait.js';
import { warnOnce } from '../../base/warnings.js';
import { surviveClosedErrors } from '../../client/shutdown/exit.js';
import { drainConnections } from '../../client/shutdown/servers.js';
import { bindIfDecorated } from './binding.js';
import { providedBy } from './discovery.js';
import type { CheckedOptions } from './options.js';
import { beforeFatalSignal } from './signals.js';
import type { HandlerSupervisor } from './supervisor.js';

/** Nest's `HttpAdapterHost`, which is empty in an application without an HTTP server. */
interface HttpHost {
  readonly httpAdapter?: AbstractHttpAdapter<Server> | null;
}

/**
 * Returns hooks that run first at startup and last at shutdown, so that all other hooks can use the
 * connection.
 */
export function connectionHooks(
  supervisor: HandlerSupervisor,
  modules: ModulesContainer,
): OnModuleInit & OnApplicationShutdown {
  // Nest does not export its version. This class is new in 11.0.
  if (!('IntrinsicException' in nest))
    warnOnce(
      'ConclaveModule: NestJS before 11 runs shutdown hooks in a different order, so handlers may still be ' +
        'running when your providers are destroyed. Upgrade NestJS to 11 or later.',
    );
  setPosition(modules, connectionHooks, Infinity);
  return {
    onModuleInit: () => {
      for (const { instance } of providedBy(modules)) bindIfDecorated(instance, supervisor);
    },
    onApplicationShutdown: (signal) => {
      if (signal !== undefined) surviveClosedErrors();
      return close(supervisor);
    },
  };
}

/**
 * Returns hooks that run last at startup and first at shutdown, so that handlers run only while all providers
 * are ready.
 */
export function handlerHooks(
  supervisor: HandlerSupervisor,
  modules: ModulesContainer,
  http: HttpHost,
): OnApplicationBootstrap & OnModuleDestroy {
  setPosition(modules, handlerHooks, -Infinity);
  return {
    onApplicationBootstrap: () =>
      supervisor.start(providedBy(modules)).catch(async (error: unknown) => {
        await supervisor.close(); // the caller may have no application object to close
        // A shutdown that interrupts the startup is not the fault of a handler.
        throw error instanceof Error && isConclaveError(error.cause, 'CLOSED') ? error.cause : error;
      }),
    onModuleDestroy: () => drain(supervisor, http),
  };
}

/**
 * Returns hooks that shut down gracefully on a signal. Without `enableShutdownHooks`, a signal would
 * terminate the process immediately, and other processes would have to wait for its lease to expire.
 */
export function signalHooks(
  supervisor: HandlerSupervisor,
  http: HttpHost,
  { handleSignals, runtime, drainTimeoutMs }: CheckedOptions,
): OnModuleInit {
  const shutDown = async (): Promise<void> => {
    const closeServer = async (): Promise<unknown> => await http.httpAdapter?.close();
    await Promise.all([drain(supervisor, http), settledWithin(runtime, closeServer(), drainTimeoutMs)]);
    await close(supervisor);
  };
  return {
    onModuleInit: () => {
      if (handleSignals) beforeFatalSignal(shutDown, supervisor.closed);
    },
  };
}

/** Also drains the connections, because Nest's HTTP adapter waits for them when it closes the server. */
function drain(supervisor: HandlerSupervisor, { httpAdapter }: HttpHost): Promise<void> {
  const server = httpAdapter?.getHttpServer();
  if (server) drainConnections(server);
  return supervisor.drain();
}

async function close(supervisor: HandlerSupervisor): Promise<void> {
  await supervisor.close();
  await flushTelemetry(systemRuntime);
}

/**
 * Sets a module's position in the lifecycle order. Nest starts the modules farthest from the root first, and
 * stops them last. It has no hook before `onModuleDestroy`, so an imported module would otherwise learn of a
 * shutdown only after the root's providers are destroyed.
 *
 * Alternative not chosen: wrapping the hooks of all other providers.
 */
function setPosition(
  modules: ModulesContainer,
  provider: (...args: never[]) => unknown,
  distance: number,
): void {
  for (const module of modules.values()) {
    if (!module.providers.has(provider)) continue;
    module.distance = distance;
    // Nest 12.8 sorts by this field first, and assigns it to every global module just before it does.
    Object.defineProperty(module, 'hooksPriority', {
      configurable: true,
      get: () => distance,
      set: () => {},
    });
  }
}
