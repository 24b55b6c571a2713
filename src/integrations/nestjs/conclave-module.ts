/* oxlint-disable typescript/no-extraneous-class -- Nest identifies a module by its class */
import { type DynamicModule, Inject } from '@nestjs/common';
import { HttpAdapterHost, ModulesContainer } from '@nestjs/core';
import { checkOptions } from '../../base/wait.js';
import { Conclave, connect } from '../../index.js';
import { ownerToken } from './binding.js';
import { ConclaveHealthIndicator } from './health-indicator.js';
import { connectionHooks, handlerHooks, signalHooks } from './lifecycle.js';
import {
  type CheckedOptions,
  checkModuleOptions,
  type ConclaveModuleAsyncOptions,
  type ConclaveModuleOptions,
} from './options.js';
import { exitOnEarlySignal } from './signals.js';
import { HandlerSupervisor } from './supervisor.js';

const optionsToken = Symbol('ConclaveModuleOptions');

/**
 * Connects to etcd, provides `Conclave` and {@link ConclaveHealthIndicator} to all modules, and runs the
 * decorated methods. Import it once.
 *
 * Handlers start after every `onApplicationBootstrap` hook and are drained before any `onModuleDestroy` hook.
 * The client closes after every `onApplicationShutdown` hook.
 */
export class ConclaveModule {
  /**
   * Configures the module.
   *
   * @param target an endpoint, or the options of `connect` together with the module's own options
   */
  static forRoot(target: string | URL | ConclaveModuleOptions): DynamicModule;
  static forRoot(target: string | URL | ConclaveModuleOptions, second?: unknown): DynamicModule {
    if (second !== undefined)
      throw new TypeError(
        'ConclaveModule.forRoot takes one argument. Pass the options as forRoot({ endpoints, ...options }).',
      );
    return ConclaveModule.forRootAsync({ useFactory: () => target });
  }

  /** Configures the module like `forRoot`, with options that come from other providers. */
  static forRootAsync(options: ConclaveModuleAsyncOptions): DynamicModule {
    checkOptions(options, ['imports', 'inject', 'useFactory'], 'ConclaveModule.forRootAsync');
    const { imports = [], inject = [], useFactory } = options;
    if (typeof useFactory !== 'function')
      throw new TypeError(
        'ConclaveModule.forRootAsync requires useFactory, a function that returns the options',
      );
    const handlers: DynamicModule = {
      module: ConclaveHandlersModule,
      providers: [
        {
          provide: handlerHooks,
          inject: [ownerToken, ModulesContainer, HttpAdapterHost],
          useFactory: handlerHooks,
        },
      ],
    };
    return {
      module: ConclaveModule,
      global: true,
      imports: [...imports, handlers],
      providers: [
        {
          provide: optionsToken,
          inject,
          useFactory: async (...args: unknown[]) => checkModuleOptions(await useFactory(...args)),
        },
        { provide: Conclave, inject: [optionsToken, ModulesContainer], useFactory: connectOnce },
        {
          provide: ownerToken,
          inject: [Conclave, optionsToken],
          useFactory: (conclave: Conclave, checked: CheckedOptions) =>
            new HandlerSupervisor(conclave, checked),
        },
        {
          provide: ConclaveHealthIndicator,
          inject: [ownerToken],
          useFactory: (supervisor: HandlerSupervisor) => new ConclaveHealthIndicator(supervisor),
        },
        { provide: connectionHooks, inject: [ownerToken, ModulesContainer], useFactory: connectionHooks },
        {
          provide: signalHooks,
          inject: [ownerToken, HttpAdapterHost, optionsToken],
          useFactory: signalHooks,
        },
      ],
      exports: [Conclave, ConclaveHealthIndicator, ownerToken],
    };
  }
}

/** A separate module, because its hooks run at a different point in the lifecycle order. */
class ConclaveHandlersModule {}

/** Injects the `Conclave`. Works even if `Conclave` is imported only as a type. */
export function InjectConclave(): PropertyDecorator & ParameterDecorator {
  return Inject(Conclave);
}

function connectOnce(
  { connection, handleSignals }: CheckedOptions,
  modules: ModulesContainer,
): Promise<Conclave> {
  if ([...modules.values()].filter(({ providers }) => providers.has(optionsToken)).length > 1)
    throw new Error(
      'ConclaveModule is registered twice, which would start each handler twice. It is global, so import it only in the root module.',
    );
  if (handleSignals) exitOnEarlySignal();
  return connect(connection);
}
