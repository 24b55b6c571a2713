import { UnsupportedError } from '../../base/errors.js';
import { serializableResponse } from '../../base/serializable.js';
import { checkOptions, checkTimeout } from '../../base/wait.js';
import type { ClusterIdentity } from '../identity/cluster-identity.js';
import type { Caller, CallOptions } from '../request/caller.js';
import type { Endpoints } from '../request/endpoints.js';
import type { AdminTransport } from '../transport.js';
import type { AdminCalls, AdminMethod, MemberStatus } from './admin-calls.js';

/** Options for a call that targets one member instead of the whole cluster. */
export interface MemberOptions extends CallOptions {
  /** The member to call, as one of `store.endpoints`. @default the current endpoint */
  readonly endpoint?: string | undefined;
}

/** Read-only methods, which are safe to retry. */
const reads: ReadonlySet<AdminMethod> = new Set<AdminMethod>([
  ...(['cluster.list', 'auth.status', 'auth.users.get', 'auth.users.list', 'auth.roles.get'] as const),
  ...(['auth.roles.list', 'maintenance.status', 'maintenance.alarms', 'maintenance.hash'] as const),
]);

/**
 * The options that each method accepts besides `signal` and `timeoutMs`. A method that accepts `endpoint` is
 * served by that member alone.
 */
const ownOptions: { readonly [M in AdminMethod]?: readonly string[] } = {
  'cluster.list': ['linearizable'],
  'cluster.add': ['isLearner'],
  'auth.users.add': ['password', 'noPassword'],
  'maintenance.status': ['endpoint'],
  'maintenance.defragment': ['endpoint'],
  'maintenance.hash': ['endpoint', 'revision'],
};

/** How long `findEndpoint` waits for the status of a member. */
const probeMs = 2_000;

interface Parts {
  readonly admin: AdminTransport | undefined;
  /** The transport that also reaches members of other clusters. */
  readonly unguarded: AdminTransport | undefined;
  readonly identity: ClusterIdentity;
}

/** Sends cluster administration requests. */
export class AdminCaller {
  readonly identity: ClusterIdentity;
  readonly #caller: Caller;
  readonly #endpoints: Endpoints;
  readonly #admin: AdminTransport | undefined;
  readonly #unguarded: AdminTransport | undefined;

  constructor(caller: Caller, endpoints: Endpoints, { admin, unguarded, identity }: Parts) {
    this.#caller = caller;
    this.#endpoints = endpoints;
    this.#admin = admin;
    this.#unguarded = unguarded;
    this.identity = identity;
  }

  /**
   * Returns the administration transport.
   *
   * @param what the name of the public method, for the error message
   * @throws UnsupportedError on the in-memory engine
   */
  transport(what: string): AdminTransport {
    if (this.#admin) return this.#admin;
    throw new UnsupportedError(
      `${what}: not supported by the in-memory engine, which has no members, users or database file; connect to an etcd cluster`,
    );
  }

  /**
   * Loads the transport. Await this before starting a timeout: under a CPU limit, loading takes seconds, and a
   * healthy member would be reported as unresponsive. A call that is about to fail anyway does not load it.
   */
  async load({ signal, timeoutMs }: CallOptions): Promise<void> {
    checkTimeout(timeoutMs ?? Infinity);
    if (!signal?.aborted && !this.#caller.isClosed) await this.#unguarded?.load?.();
  }

  /**
   * Validates the options of a public method and sends its request.
   *
   * @param request validates the arguments and builds the request; not called on the in-memory engine
   * @throws UnsupportedError on the in-memory engine, before any other check; TypeError for invalid options
   */
  async call<M extends AdminMethod>(
    method: M,
    options: MemberOptions | undefined = {},
    request: () => AdminCalls[M]['request'],
  ): Promise<AdminCalls[M]['response']> {
    this.transport(method);
    checkOptions(options, ['signal', 'timeoutMs', ...(ownOptions[method] ?? [])], method);
    if (options.endpoint !== undefined) this.checkEndpoint(options.endpoint, method);
    return this.send(method, request(), options);
  }

  /** Sends a request without validation. The endpoint does not have to be one of `store.endpoints`. */
  async send<M extends AdminMethod>(
    method: M,
    request: AdminCalls[M]['request'],
    { endpoint, signal, timeoutMs }: MemberOptions,
  ): Promise<AdminCalls[M]['response']> {
    // The status of a given endpoint is how tools find out which cluster it belongs to.
    const isInspection = method === 'maintenance.status' && endpoint !== undefined;
    const admin = (isInspection ? this.#unguarded : undefined) ?? this.transport(method);
    const targetsOneMember = ownOptions[method]?.includes('endpoint') ?? false;
    const isStaleAllowed = targetsOneMember || ('linearizable' in request && !request.linearizable);
    await this.load({ signal, timeoutMs });
    const response = await this.#caller.make(
      {
        what: () => method,
        isMutation: !reads.has(method),
        requireLeader: !isStaleAllowed,
        endpoint,
        send: (target, unaryOptions) => admin.unary(target, method, request, unaryOptions),
      },
      { signal, timeoutMs },
    );
    return serializableResponse(response);
  }

  /**
   * Requests the status from all endpoints in use concurrently, and returns the first endpoint whose status
   * satisfies `matches`. Members of other clusters never match.
   *
   * @returns undefined if every member responded and none matches
   * @throws the error of a member that did not respond, if no other member matches
   */
  async findEndpoint(
    matches: (status: MemberStatus) => boolean,
    signal: AbortSignal | undefined,
    limitMs: number,
  ): Promise<string | undefined> {
    const timeoutMs = Math.min(probeMs, limitMs);
    const mismatch = new Error('another member');
    const probes = this.#endpoints.all.map(async (endpoint) => {
      const status = await this.send('maintenance.status', {}, { endpoint, signal, timeoutMs });
      if (!this.identity.isOther(status.header.clusterId) && matches(status)) return endpoint;
      throw mismatch;
    });
    try {
      return await Promise.any(probes);
    } catch (error) {
      signal?.throwIfAborted();
      for (const failure of (error as AggregateError).errors) if (failure !== mismatch) throw failure;
      return undefined;
    }
  }

  /** @throws TypeError if the endpoint is not one of `store.endpoints` */
  checkEndpoint(endpoint: string, what: string): void {
    const { all } = this.#endpoints;
    if (all.includes(endpoint)) return;
    throw new TypeError(
      `${what}: endpoint must be one of ${all.join(', ')}, got ${JSON.stringify(endpoint)}`,
    );
  }
}
