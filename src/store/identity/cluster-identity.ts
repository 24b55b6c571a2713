import type { Timer } from '../../base/runtime.js';
import type { Header } from '../model/results.js';
import type { StoreContext } from '../request/context.js';
import { TransportError } from '../transport.js';
import { IdentityProbes, type ProbeResult, probeTimeoutMs } from './identity-probes.js';
import { Survey } from './survey.js';

/**
 * How long startup waits for more results if there is no majority, in twentieths of the call timeout. An
 * endpoint that has not accepted a connection is presumed dead, whereas a connected one may just be busy.
 * Time is counted in steps so that a blocked event loop does not count.
 */
const allowedChecks = { stepsPerTimeout: 20, unconnected: 2, connected: 10 };
/** The interval between surveys until a majority has confirmed the cluster that was chosen at startup. */
const confirmEveryMs = 10_000;

/**
 * Decides which etcd cluster the client uses. A member that lost its data can start a cluster of its own at
 * its old address, and that cluster would grant every lock a second time.
 *
 * The client changes clusters only if a majority of all its endpoints report the same new id.
 */
export class ClusterIdentity {
  /** The id of the cluster in use. Undefined until the first response. */
  id: bigint | undefined;
  readonly #context: StoreContext;
  readonly #probes: IdentityProbes;
  readonly #stepMs: number;
  /** The latest warning about each endpoint. */
  readonly #warned = new Map<string, string>();
  /** The survey by which the cluster was chosen, until a majority confirms that choice. */
  #provisional: Survey | undefined;
  /** The error for all calls while the endpoints disagree and no cluster has ever had a majority. */
  #conflict: TransportError | undefined;
  #choosing: Promise<Survey> | undefined;
  #confirmation: Timer | undefined;
  #isClosed = false;

  /** @param context has the transport that does not check responses */
  constructor(context: StoreContext, callTimeoutMs: number) {
    this.#context = context;
    this.#probes = new IdentityProbes(context.transport, context.runtime, callTimeoutMs);
    this.#stepMs = Math.min(callTimeoutMs, probeTimeoutMs) / allowedChecks.stepsPerTimeout;
  }

  /**
   * Whether endpoints must be probed before they are trusted. A single endpoint is its own majority, and a
   * transport without connections has no addresses that another server could take over.
   */
  get needsProbes(): boolean {
    const { endpoints, transport } = this.#context;
    return endpoints.count > 1 && transport.connectionTo !== undefined;
  }

  /** Whether there is a cluster that calls may use. */
  get isChosen(): boolean {
    return this.id !== undefined && !this.#conflict;
  }

  /** The endpoints that may yet overturn a choice that no majority has confirmed. */
  get awaitedEndpoints(): readonly string[] {
    const headers = this.#provisional?.headers;
    return this.#context.endpoints.all.filter((each) => headers && headers.get(each)?.clusterId !== this.id);
  }

  /** Increases whenever the cluster is replaced. */
  get generation(): number {
    return this.#context.highWater.generation;
  }

  /** Returns whether the id belongs to another cluster. Headers that etcd's gRPC proxy generates have no id. */
  isOther(clusterId: bigint): boolean {
    return clusterId !== this.id && clusterId !== 0n && this.id !== undefined;
  }

  /**
   * Checks the header of a response. If it shows that the cluster was replaced, all sessions have ended when
   * this returns.
   *
   * @param generation the generation in which the request was sent or the stream was opened
   * @returns the error to report instead of the response, if the response must not be used
   */
  check(endpoint: string, header: Header, generation: number): TransportError | undefined {
    if (this.#conflict) return this.#conflict;
    if (header.clusterId === this.id || header.clusterId === 0n) return undefined;
    // A late response of the former cluster is no evidence that it is back.
    if (generation !== this.generation)
      return new TransportError('unavailable', this.#describeStray(endpoint, header));
    const { endpoints, transport } = this.#context;
    const isOnlyEndpoint = endpoints.count === 1 && endpoints.all.includes(endpoint);
    if (this.id === undefined || isOnlyEndpoint) {
      this.#adopt(header);
      return undefined;
    }
    transport.redial?.(endpoint); // the address may also lead to other members
    this.#survey(({ isDecided }) => {
      if (isDecided) this.#warnIfStray(endpoint, header);
    });
    return new TransportError('unavailable', this.#describeStray(endpoint, header));
  }

  /** Requests a header from the endpoint. Never rejects. */
  probe(endpoint: string): Promise<ProbeResult> {
    return this.#probes.probe(endpoint);
  }

  /**
   * Chooses the first cluster: the one with a majority, or else the only one that responds.
   *
   * @returns the error to report for a request to `endpoint`, if no cluster could be chosen or the
   *   endpoint refused the probe
   */
  async choose(endpoint: string): Promise<TransportError | undefined> {
    this.#choosing ??= this.#choose().finally(() => {
      this.#choosing = undefined;
    });
    const survey = await this.#choosing;
    return this.isChosen ? survey.rejectionBy(endpoint) : (this.#conflict ?? survey.failure(endpoint));
  }

  close(): void {
    this.#isClosed = true;
    this.#confirmation?.cancel();
  }

  async #choose(): Promise<Survey> {
    const survey = await this.#surveyLiveEndpoints();
    const { unopposed } = survey;
    if (this.id === undefined && unopposed && !this.#conflict) {
      this.#adopt(unopposed);
      this.#provisional = survey;
      this.#confirmLater();
    }
    return survey;
  }

  /** Resolves once a survey has a majority, or its pending endpoints are presumed dead. */
  #surveyLiveEndpoints(): Promise<Survey> {
    const { runtime, transport } = this.#context;
    return new Promise((resolve) => {
      let timer: Timer | undefined;
      const wait = (survey: Survey, steps: number): void => {
        timer?.cancel();
        const { pending } = survey;
        const isAnyConnected = pending.some((endpoint) => transport.isConnected?.(endpoint));
        const maxSteps = isAnyConnected ? allowedChecks.connected : allowedChecks.unconnected;
        if (this.isChosen || pending.length === 0 || steps >= maxSteps) return resolve(survey);
        timer = runtime.setTimer(this.#stepMs, () => wait(survey, steps + 1), { isLimit: true });
      };
      this.#survey((survey) => wait(survey, 0));
    });
  }

  /** Without this, a client that started while only a stray member was up would stay with it forever. */
  #confirmLater(): void {
    if (this.#isClosed) return;
    const confirm = (): void =>
      this.#survey(({ pending, majority }) => {
        if (pending.length === 0 && !majority) this.#confirmLater();
      });
    this.#confirmation = this.#context.runtime.setTimer(confirmEveryMs, confirm, { background: true });
  }

  /** Probes all endpoints, and adopts a cluster as soon as it has a majority. */
  #survey(onResult: (survey: Survey) => void): void {
    const { endpoints, transport } = this.#context;
    const survey = new Survey(endpoints.all);
    for (const endpoint of endpoints.all) {
      const wasConnected = transport.isConnected?.(endpoint);
      void this.probe(endpoint).then((result) => {
        // An idle connection can die unnoticed, and would then delay a failover.
        const isIdle = !wasConnected && transport.isConnected?.(endpoint) && endpoint !== endpoints.pick();
        if (isIdle) transport.redial?.(endpoint);
        const wasDecided = survey.isDecided;
        survey.record(endpoint, result);
        const { majority } = survey;
        if (majority && !wasDecided) this.#adopt(majority);
        if (this.id === undefined || this.#provisional) this.#updateConflict(survey);
        if (survey.isDecided) for (const [each, header] of survey.headers) this.#warnIfStray(each, header);
        onResult(survey);
      });
    }
  }

  /** Only a complete survey ends a conflict, because the member that disagreed may be the slowest. */
  #updateConflict({ conflict, isDecided, unopposed }: Survey): void {
    if (conflict) this.#conflict = conflict;
    else if (isDecided && unopposed && !this.isOther(unopposed.clusterId)) this.#conflict = undefined;
  }

  #adopt(header: Header): void {
    this.#provisional = undefined;
    this.#conflict = undefined;
    const before = this.id;
    this.id = header.clusterId;
    if (before === undefined || before === this.id) return;
    this.#context.highWater.clusterReplaced(
      header,
      `etcd cluster ${before.toString(16)} was replaced by cluster ${this.id.toString(16)} at ` +
        `${this.#context.endpoints.all.join(', ')}. Unless etcd was re-created or restored, check for a ` +
        'member that has started a cluster of its own.',
    );
  }

  #warnIfStray(endpoint: string, header: Header): void {
    if (!this.isOther(header.clusterId)) return;
    const text = this.#provisional
      ? `${endpoint} reports etcd cluster ${header.clusterId.toString(16)}, and this client started with ` +
        `${this.id?.toString(16) ?? ''}. Neither has a majority of the endpoints, so either may be the wrong ` +
        'one, and calls fail. Compare the output of `etcdctl member list` for each endpoint.'
      : `${this.#describeStray(endpoint, header)}, so this client does not use it. If the member lost its ` +
        'data, stop it and add it to the cluster again. Otherwise, correct the endpoints.';
    if (this.#warned.get(endpoint) !== text) this.#context.reporter.warn(text);
    this.#warned.set(endpoint, text);
  }

  #describeStray(endpoint: string, { clusterId }: Header): string {
    return `${endpoint} belongs to etcd cluster ${clusterId.toString(16)} instead of ${this.id?.toString(16) ?? ''}`;
  }
}
