import { addressText, isUrl, normalizeAddresses } from '../base/addresses.js';
import { AuthError, UnsupportedError } from '../base/errors.js';
import { warnOfStrayCharacters } from '../base/namespace-warning.js';
import { checkNetworkPermission, isAccessDenied } from '../base/node-permissions.js';
import type { Reporter } from '../base/reporter.js';
import { clockOriginMs, type Runtime, sharedClockMs, systemRuntime } from '../base/runtime.js';
import { errorMessage } from '../base/thrown.js';
import { checkOptions, raceSignal } from '../base/wait.js';
import { rejectMistypedNamespace } from './check-namespace.js';
import { Conclave, type ConclaveOptions, type CustomTransportOptions } from './conclave.js';
import type { EtcdTransportOptions } from '../transport/etcd/options.js';
import { EtcdTransport } from '../transport/etcd/transport.js';
import {
  checkFirstResponseOptions,
  waitForFirstResponse,
  type FirstResponseOptions,
  firstResponseOptions,
} from './first-response.js';
import { reporterFor } from './logging/event-log.js';
import { Engine } from '../transport/memory/engine.js';
import { type SharedEngine, sharedEngines } from '../transport/memory/shared-engines.js';
import { MemoryTransport } from '../transport/memory/transport.js';
import { maxStallOf } from '../core/session/keep-alive-options.js';
import type { Transport } from '../store/transport.js';
import type { Launcher } from './thread/launcher.js';

export interface ConnectOptions
  extends
    ConclaveOptions,
    FirstResponseOptions,
    Omit<EtcdTransportOptions, 'endpoints' | 'runtime' | 'reporter' | 'dialTimeoutMs'> {
  /**
   * The endpoints of one cluster, as an array or a comma-separated string. Each is `http://host:port`,
   * `https://host:port`, `unix:///path` or `unixs:///path`, as a string or a `URL`. A bare `host:port` uses
   * `https` if `tls` is set, and `http` otherwise. Specify either `endpoints` or `etcd3`, not both.
   */
  readonly endpoints?: string | URL | readonly (string | URL)[] | undefined;
  /**
   * Resolves without waiting for etcd, so that `conclave ui` can start during an outage and report it. Wrong
   * credentials are then not detected until the first request.
   *
   * @internal
   */
  readonly skipFirstResponse?: boolean;
}

/** The options after each `URL` was converted to a string. */
type TextOptions = ConnectOptions & Pick<EtcdTransportOptions, 'endpoints'>;
type ClientOptions = TextOptions & { readonly reporter: Reporter };

const knownOptions = [
  'endpoints',
  'etcd3',
  'username',
  'password',
  'tls',
  'dialTimeoutMs',
  'namespace',
  'sessionTtlMs',
  'holder',
  'keepAlive',
  'maxStallMs',
  'logger',
  'autoCompact',
  'runtime',
  ...firstResponseOptions,
];
const memoryScheme = 'memory:';
const defaultDialTimeoutMs = 5_000;
/**
 * How many revisions the in-memory engine retains, unless they exceed its limit in bytes. Acquiring and releasing
 * a lock creates two revisions.
 */
const keptRevisions = 10_000;

/**
 * Connects to etcd and resolves once it responds. With `connectTimeoutMs: Infinity`, it waits indefinitely.
 *
 * The target can be:
 *
 * - `host:port`, `http://host:port[,host:port...]` or `https://...` for an etcd cluster.
 * - `unix:///path` or `unixs://...` for a local etcd socket.
 * - `memory:` for a private in-memory engine.
 * - `memory:<name>` for an in-memory engine that is shared by name within this process, including with other
 *   copies of this package. It exists as long as at least one Conclave is connected to it. Worker threads do
 *   not share it: each thread gets its own engine, so two threads can hold the same lock.
 *
 * @example
 * const conclave = await connect('localhost:2379');
 * conclave.shutdownOnSignals();
 * @throws TypeError, RangeError for invalid options, before any I/O; TypeError for an empty namespace whose name
 *   has control characters, or surrounding spaces or quotes
 * @throws UnavailableError if no endpoint responds within `connectTimeoutMs`, or if the endpoints belong to
 *   different clusters and none has a majority. The message lists the endpoints.
 * @throws UnsupportedError if an incompatible version of this package in the same process shares
 *   `memory:<name>`, or if `keepAlive: 'thread'` is used with `memory:` or where the thread cannot start,
 *   such as in a bundle; or if Node runs with `--permission` but without `--allow-net`
 * @throws AuthError for a wrong password, an untrusted certificate, or a role that does not cover the
 *   namespace
 */
export function connect(target: string | URL | ConnectOptions): Promise<Conclave>;
export async function connect(target: string | URL | ConnectOptions, second?: unknown): Promise<Conclave> {
  if (second !== undefined)
    throw new TypeError(
      'connect takes one argument. Pass the options as connect({ endpoints, ...options }).',
    );
  const given = optionsOf(target);
  const runtime = given.runtime ?? systemRuntime;
  const options = { ...given, reporter: reporterFor(given.logger, runtime) };
  checkFirstResponseOptions(options);
  const hasThread = maxStallOf(options) !== undefined;
  if (hasThread && runtime !== systemRuntime)
    throw new TypeError(
      "keepAlive: 'thread' cannot be combined with runtime, because the thread uses the system clocks",
    );
  const [first, ...others] = normalizeAddresses(options.endpoints ?? []);
  if (first?.startsWith(memoryScheme)) {
    if (others.length > 0) throw new TypeError(`"${first}" cannot be combined with other endpoints`);
    if (hasThread)
      throw new UnsupportedError(
        `keepAlive: 'thread' is not supported on "${first}", because the in-memory engine stalls with the main thread. ` +
          'Omit the option, or connect to etcd or to `conclave dev`.',
      );
    return connectMemory(first, runtime, options);
  }
  return connectEtcd(runtime, options);
}

/** @throws TypeError */
function optionsOf(target: string | URL | ConnectOptions | null): TextOptions {
  const options = typeof target === 'string' || isUrl(target) ? { endpoints: target } : target;
  if (typeof options !== 'object' || options === null)
    throw new TypeError('connect requires an endpoint string, a URL or an options object');
  // The internal option is not listed in the error message for an unknown option.
  const internal = 'skipFirstResponse' in options ? ['skipFirstResponse'] : [];
  checkOptions(options, [...knownOptions, ...internal], 'connect');
  const given = [options.endpoints ?? []].flat();
  if (given.every((each) => typeof each === 'string')) return options as TextOptions;
  const endpoints = given.map(addressText);
  if (endpoints.every((each) => typeof each === 'string')) return { ...options, endpoints };
  throw new TypeError('endpoints must be a string, a URL or an array of them');
}

async function connectEtcd(runtime: Runtime, options: ClientOptions): Promise<Conclave> {
  await checkNetworkPermission('connect to etcd');
  const dialTimeoutMs = options.dialTimeoutMs ?? defaultDialTimeoutMs;
  const resolved = { ...options, runtime, dialTimeoutMs, keepsAlive: true };
  if (options.keepAlive !== 'thread') return openConclave(new EtcdTransport(resolved), resolved);
  // Loaded lazily because it uses `import.meta`, which is a syntax error under Jest.
  const { Launcher } = await import('./thread/launcher.js').catch(throwThreadUnsupported);
  const launcher = new Launcher(resolved, { reporter: options.reporter, clockOriginMs, sharedClockMs });
  return openConclave(new EtcdTransport(launcher.options), resolved, launcher);
}

async function untilStarted({ started }: Launcher, signal: AbortSignal | undefined): Promise<void> {
  const failure = await raceSignal(started, signal);
  if (failure) throwThreadUnsupported(failure);
}

function throwThreadUnsupported(cause: unknown): never {
  const failure = `keepAlive: 'thread' cannot start its thread: ${errorMessage(cause)}`;
  if (isAccessDenied(cause)) throw new UnsupportedError(failure, { cause }); // Node's message names the flag
  throw new UnsupportedError(
    `${failure}. ` +
      'It requires worker threads and the installed package files. Exclude conclave from your bundle ' +
      '(esbuild: --external:conclave), and omit the option under Jest. Modules preloaded with node --require also run in the thread.',
    { cause },
  );
}

async function openConclave(
  transport: Transport,
  options: CustomTransportOptions &
    FirstResponseOptions &
    Pick<ConnectOptions, 'skipFirstResponse'> & { readonly dialTimeoutMs: number },
  launcher?: Launcher,
): Promise<Conclave> {
  const conclave = await createConclave(transport, {
    ...options,
    startThread: launcher?.start.bind(launcher),
  });
  const warnOfNamespace = (): void =>
    warnOfStrayCharacters(conclave.namespace, Conclave.contextOf(conclave).reporter);
  try {
    if (launcher) await untilStarted(launcher, options.signal);
    if (!options.skipFirstResponse) {
      await waitForFirstResponse(conclave, options);
      await rejectMistypedNamespace(conclave, options.signal);
    }
    warnOfNamespace();
    return conclave;
  } catch (error) {
    if (error instanceof AuthError) warnOfNamespace(); // the role may cover only the correct namespace
    await conclave.close();
    throw error;
  }
}

/** Creates the Conclave, and closes the transport if the options are invalid. */
async function createConclave(transport: Transport, options: CustomTransportOptions): Promise<Conclave> {
  try {
    return Conclave.over(transport, options);
  } catch (error) {
    await transport.close();
    throw error;
  }
}

async function connectMemory(target: string, runtime: Runtime, options: ClientOptions): Promise<Conclave> {
  const name = target.slice(memoryScheme.length);
  const engines = name === '' ? new Map<string, SharedEngine>() : sharedEngines();
  const shared = engines.get(name) ?? { engine: new Engine({ runtime, keptRevisions }), users: 0 };
  const transport = new MemoryTransport(shared.engine, [target]);
  const releaseEngine = (): void => {
    shared.users--;
    if (shared.users > 0) return;
    engines.delete(name);
    shared.engine.close();
  };
  // Increment the user count as late as possible. Only `openConclave` can still fail, and it then closes the
  // transport, which decrements the count.
  shared.users++;
  engines.set(name, shared);
  const { dialTimeoutMs = defaultDialTimeoutMs, connectTimeoutMs = defaultDialTimeoutMs } = options;
  const resolved = { ...options, runtime, dialTimeoutMs, connectTimeoutMs };
  return openConclave(withEventLoopYields(transport, runtime, releaseEngine), resolved);
}

/**
 * Wraps the transport of an in-memory engine so that it does not starve the event loop. `onClosed` is called
 * once.
 */
function withEventLoopYields(transport: Transport, runtime: Runtime, onClosed: () => void): Transport {
  let isClosed = false;
  return {
    endpoints: transport.endpoints,
    unary: async (endpoint, method, request, options) => {
      const yielding = runtime.untilLoopTurns?.();
      if (yielding) await yielding;
      return transport.unary(endpoint, method, request, options);
    },
    watchStream: (endpoint, listener) => transport.watchStream(endpoint, listener),
    keepAliveStream: (endpoint, listener) => transport.keepAliveStream(endpoint, listener),
    reset: (endpoint) => transport.reset(endpoint),
    close: async () => {
      await transport.close();
      if (isClosed) return;
      isClosed = true;
      onClosed();
    },
  };
}
