import { isUrl } from '../../base/addresses.js';
import type { FactoryProvider, ModuleMetadata } from '@nestjs/common';
import { type Runtime, systemRuntime } from '../../base/runtime.js';
import { checkTimeout } from '../../base/wait.js';
import type { ConnectOptions } from '../../index.js';

export interface ConclaveModuleOptions extends ConnectOptions {
  /**
   * The name of the application, which must be the same in all replicas and versions. `@CronOnce` requires it
   * to separate its jobs from the jobs of other applications in the namespace.
   */
  readonly application?: string | undefined;
  /**
   * Whether `@OnLeader`, `@Processor` and `@CronOnce` methods run in this process. Set it to false in a
   * script, for example.
   *
   * @default true
   */
  readonly runHandlers?: boolean | undefined;
  /**
   * Whether a shutdown lets running handlers finish, for up to `drainTimeoutMs`. With true, an `@OnLeader` method
   * must watch `leadership.stopping`. With false, the `signal` of every handler aborts immediately.
   *
   * @default jobs finish, and the `signal` of an `@OnLeader` method aborts immediately
   */
  readonly drain?: boolean | undefined;
  /** How long a shutdown waits for handlers, `@Locked` calls and holds, in milliseconds. @default 10000 */
  readonly drainTimeoutMs?: number | undefined;
  /**
   * Whether to shut down gracefully on a SIGTERM, SIGINT or SIGUSR2 that has no other listener.
   *
   * @default true
   */
  readonly handleSignals?: boolean | undefined;
}

export interface ConclaveModuleAsyncOptions {
  /** The modules that export the injected providers. */
  readonly imports?: ModuleMetadata['imports'] | undefined;
  /** The providers to pass as arguments to `useFactory`. */
  readonly inject?: FactoryProvider['inject'] | undefined;
  /** Returns the argument that you would pass to `forRoot`. */
  readonly useFactory: FactoryProvider<string | URL | ConclaveModuleOptions>['useFactory'];
}

export interface CheckedOptions {
  readonly application: string | undefined;
  readonly runHandlers: boolean;
  readonly drain: boolean | undefined;
  readonly drainTimeoutMs: number;
  readonly handleSignals: boolean;
  readonly runtime: Runtime;
  /** The connection options, which `connect` validates. */
  readonly connection: ConnectOptions;
}

/**
 * Validates the module options and applies the defaults.
 *
 * @throws TypeError, RangeError
 */
export function checkModuleOptions(
  target: string | URL | ConclaveModuleOptions | null | undefined,
): CheckedOptions {
  const options: ConclaveModuleOptions | null | undefined =
    typeof target === 'string' || isUrl(target) ? { endpoints: String(target) } : target;
  if (typeof options !== 'object' || options === null)
    throw new TypeError(
      `ConclaveModule requires an endpoint such as 'http://127.0.0.1:2379' or an options object, got ${String(options)}`,
    );
  const {
    application,
    runHandlers = true,
    drain,
    drainTimeoutMs = 10_000,
    handleSignals = true,
    ...connection
  } = options;
  if (application !== undefined && (typeof application !== 'string' || !/^[^/]+$/.test(application)))
    throw new TypeError('ConclaveModule: application must be a non-empty string without "/"');
  for (const [name, value] of Object.entries({ runHandlers, drain, handleSignals }))
    if (value !== undefined && typeof value !== 'boolean')
      throw new TypeError(`ConclaveModule: ${name} must be true or false`);
  checkTimeout(drainTimeoutMs, 'ConclaveModule: drainTimeoutMs');
  const { runtime = systemRuntime } = connection;
  return { application, runHandlers, drain, drainTimeoutMs, handleSignals, runtime, connection };
}
