import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import { ConclaveProgram } from '../cli/conclave-program.js';
import { idOf } from '../examples/service/carrier.js';
import type { Call, OutsideService } from '../recipes/outside-service.js';
import type { Variables } from './operator.js';
import { poll } from './poll.js';

const replicas = ['a', 'b'];
/** The `concurrency` of the service's worker. */
const slotsPerReplica = 10;

/** Two replicas of the unmodified examples/service/server.js. Each receives orders for as long as it runs. */
export class Service implements AsyncDisposable {
  /** The orders that the service confirmed with status 200. Each has a job that must not be lost. */
  readonly confirmed: { readonly id: number; readonly replica: string }[] = [];
  /** The number of orders that got another response, or none. */
  failures = 0;
  readonly #carrier: OutsideService;
  readonly #variables: Variables;
  readonly #programs: ConclaveProgram[] = [];
  readonly #loads: Promise<void>[] = [];
  #nextId = 0;

  constructor(carrier: OutsideService, variables: Variables) {
    this.#carrier = carrier;
    this.#variables = variables;
  }

  /** The output of each process. */
  get logs(): string[] {
    return this.#programs.map(({ stdout, stderr }) => stdout + stderr);
  }

  async start(): Promise<void> {
    await Promise.all(replicas.map((replica) => this.#startReplica(replica)));
  }

  /** Shuts the replicas down gracefully. */
  async stop(): Promise<void> {
    for (const { child } of this.#programs) child.kill('SIGTERM');
    for (const program of this.#programs) {
      await program.ended;
      // While etcd rejects writes, a request can still hold its lock when the drain times out.
      const hasCutOffRequest = /aborting work.*mutex "orders/.test(program.stdout + program.stderr);
      const { exitCode, signalCode } = program.child;
      expect(exitCode ?? signalCode).toBe(hasCutOffRequest ? 'SIGTERM' : 0);
    }
  }

  /** Waits until every replica has confirmed ten more orders. */
  async untilServing(): Promise<void> {
    const before = this.confirmed.length;
    for (const replica of replicas)
      await poll(() => {
        const orders = this.confirmed.slice(before).filter((order) => order.replica === replica);
        expect(orders.length, `new orders of replica ${replica}`).toBeGreaterThanOrEqual(10);
      });
  }

  /**
   * Runs `fault` while every slot of every worker runs a job and more jobs wait, so that jobs could be lost.
   *
   * @param fault gets the carrier calls of the running jobs, which complete when it returns
   */
  async withBacklog(fault: (running: readonly Call[]) => unknown): Promise<void> {
    const delays = Array.from({ length: replicas.length * slotsPerReplica }, () =>
      this.#carrier.delayNext(({ path }) => path === 'notifications'),
    );
    await poll(() => expect(delays.filter(({ call }) => !call).length, 'idle worker slots').toBe(0));
    await this.untilServing();
    await fault(delays.map(({ call }) => call!));
    for (const delay of delays) delay.end();
  }

  /** Like `withBacklog`, and waits until the running jobs are aborted, so that only a redelivery completes them. */
  interruptJobs(fault: () => unknown): Promise<void> {
    return this.withBacklog(async (running) => {
      await fault();
      await poll(() => expect(new Set(running.map(({ state }) => state))).toEqual(new Set(['cut off'])));
    });
  }

  /** Returns whether the carrier has completed the call of this job. */
  hasRun(job: string): boolean {
    return this.#carrier.calls.some((call) => call.state === 'completed' && idOf(call) === job);
  }

  /**
   * Waits until every replica serves requests and uses all its worker slots, and both jobs of every confirmed order
   * have run. The leader enqueues the second job, so it must be running too.
   *
   * @param rolledBack the orders whose first job a restore may have removed
   */
  async untilRecovered(rolledBack: Service['confirmed'] = []): Promise<void> {
    await this.withBacklog(() => {});
    const jobs = this.confirmed.flatMap((order) => [
      ...(rolledBack.includes(order) ? [] : [`shipped/${order.id}`]),
      `delivered/${order.id}`,
    ]);
    await poll(() => {
      const done = new Set(this.#carrier.calls.filter(({ state }) => state === 'completed').map(idOf));
      const missing = jobs.filter((id) => !done.has(id));
      expect(missing, 'jobs that have not run').toEqual([]);
    });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([...this.#programs.map((program) => program[Symbol.asyncDispose]()), ...this.#loads]);
  }

  async #startReplica(replica: string): Promise<void> {
    const variables = { ...this.#variables, PORT: '0', CARRIER_URL: this.#carrier.urlFor(replica) };
    const program = new ConclaveProgram([], variables, 'examples/service/server.js');
    this.#programs.push(program);
    await program.printed('listening on port');
    this.#loads.push(this.#sendOrders(replica, program));
  }

  async #sendOrders(replica: string, { child, stdout }: ConclaveProgram): Promise<void> {
    const url = `http://127.0.0.1:${/port (\d+)/.exec(stdout)![1]!}`;
    while (child.exitCode === null && child.signalCode === null) {
      const id = this.#nextId++;
      const response = await fetch(`${url}/orders/${id}/ship`, { method: 'POST' }).catch(() => undefined);
      if (response?.ok) this.confirmed.push({ id, replica });
      else this.failures++;
      await sleep(100);
    }
  }
}
