import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import { type Conclave, connect, type Hold, OutcomeUnknownError, put } from '../../src/index.js';
import { eventually } from '../support/eventually.js';

/** A random pause between calls lets each of them meet an event at any of its steps. */
const maxPauseMs = 100;

/** Two replicas of a service with default options, which use every kind of primitive all the time. */
export class BusyApplication implements AsyncDisposable {
  /** Every failed call and lost hold. */
  readonly failures: string[] = [];
  readonly #replicas: readonly Conclave[];
  readonly #stop = new AbortController();
  readonly #loops: Promise<void>[] = [];
  /** How often each activity has succeeded. */
  readonly #progress = new Map<string, number>();
  readonly #accepted: string[] = [];
  readonly #ran: string[] = [];
  readonly #holds: Hold[] = [];
  /** Each replica's copy of a setting that changes only in `finish`, so that its watch falls behind. */
  readonly #quietSettings: { readonly current: number }[] = [];
  #isClosing = false;
  #added = 0;
  #terms = 0;

  private constructor(replicas: readonly Conclave[]) {
    this.#replicas = replicas;
  }

  static async start(endpoints: readonly string[]): Promise<BusyApplication> {
    const app = new BusyApplication([await connect({ endpoints }), await connect({ endpoints })]);
    for (const [index, replica] of app.#replicas.entries()) await app.#run(replica, `replica-${index}`);
    await app.progresses();
    return app;
  }

  /** Waits until every activity has succeeded twice more, so that one call has also started after now. */
  async progresses(): Promise<void> {
    const before = new Map(this.#progress);
    const stuck = () => [...before].filter(([name, count]) => this.#progress.get(name)! < count + 2);
    await eventually(() => expect(this.failures.length > 0 ? [] : stuck()).toEqual([]), 30_000);
  }

  /** Stops making calls, and checks that each one took effect once, and that holds and watches work. */
  async finish(): Promise<void> {
    this.#stop.abort();
    await Promise.all(this.#loops);
    await eventually(() => expect(this.#ran.toSorted()).toEqual(this.#accepted.toSorted()));
    expect(Number((await this.#replicas[0]!.counter('calls').get()).value)).toBe(this.#added);
    expect(this.#terms).toBe(1);
    // After an etcd election, a hold is in doubt until its lease has been renewed.
    await eventually(() => expect(this.#holds.filter((hold) => !hold.isHeld())).toEqual([]));
    await this.#replicas[0]!.config<number>('quiet').set(1, { force: true });
    await eventually(() => expect(this.#quietSettings.map(({ current }) => current)).toEqual([1, 1]));
    expect(this.failures).toEqual([]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#isClosing = true;
    this.#stop.abort();
    await Promise.all(this.#replicas.map((replica) => replica.close()));
  }

  async #run(app: Conclave, id: string): Promise<void> {
    const repeat = (name: string, call: (round: number) => Promise<unknown>): void =>
      this.#repeat(`${id}: ${name}`, call);
    const background = (name: string, call: Promise<unknown>): void =>
      void call.catch((error: unknown) => this.#fail(`${id}: ${name}`, error));
    const consume = (name: string, changes: AsyncIterable<unknown>): void => {
      this.#progress.set(`${id}: ${name}`, 0);
      const loop = async (): Promise<void> => {
        for await (const _ of changes) this.#advance(`${id}: ${name}`);
      };
      background(name, loop());
    };
    const keep = (name: string, { signal }: Pick<Hold, 'signal'>): void =>
      signal.addEventListener('abort', () => this.#fail(`${id}: ${name}`, signal.reason));

    const own = await app.mutex(id).acquire();
    keep('a long hold', own);
    this.#holds.push(own);
    background('a long wait', app.mutex('replica-0').acquire());
    repeat('hold.commit', (round) => own.commit([put(`${id}/fenced`, String(round))]).catch(unlessUnknown));
    repeat('store.put', (round) => app.store.put(`${id}/plain`, String(round)).catch(unlessUnknown));
    repeat('store.get', () => app.store.get(`${id}/plain`));
    repeat('mutex', () => app.mutex('shared').run(() => sleep(5)));
    repeat('semaphore', () => app.semaphore('permits', { limit: 1 }).run(() => sleep(5)));
    repeat('rate limiter', () => app.rateLimiter('rate', { max: 100, perMs: 1_000 }).take());
    repeat('counter', () =>
      app
        .counter('calls')
        .add()
        .then(() => this.#added++),
    );
    repeat('atomically', () =>
      app.atomically(async (txn) => txn.put(`${id}/toggle`, (await txn.get(`${id}/toggle`)) ? 'a' : 'b')),
    );

    const election = app.election('leader');
    const lead = async (leadership: Hold): Promise<void> => {
      this.#terms++;
      keep('leadership', leadership);
      await once(leadership.signal, 'abort');
    };
    background('lead', election.lead(lead));
    repeat('election.leader', () => election.leader());

    const queue = app.queue<string>('jobs');
    const onError = (error: unknown): void => this.#fail(`${id}: worker`, error);
    background(
      'work',
      queue.work(({ value }) => void this.#ran.push(value), { onError }),
    );
    repeat('enqueue', async (round) => {
      await queue.enqueue(`${id}/${round}`, { delayMs: round % 4 === 3 ? 100 : 0 });
      this.#accepted.push(`${id}/${round}`);
    });
    repeat('queue.inspect', () => queue.inspect());

    const config = app.config<number>('limit', { fallback: 0 });
    consume('config.changes', config.changes());
    repeat('config.update', () => config.update((value) => value + 1));

    const quiet = app.config<number>('quiet', { fallback: 0 });
    await quiet.ready();
    this.#quietSettings.push(quiet);

    const group = app.group('replicas');
    const member = await group.join('0', { id });
    keep('membership', member);
    consume('group.watch', group.watch());
    repeat('member.update', (round) => member.update(String(round)));
  }

  #repeat(name: string, call: (round: number) => Promise<unknown>): void {
    this.#progress.set(name, 0);
    const loop = async (): Promise<void> => {
      for (let round = 0; !this.#stop.signal.aborted; round++) {
        await call(round).then(
          () => this.#advance(name),
          (error: unknown) => this.#fail(name, error),
        );
        await sleep(maxPauseMs * Math.random());
      }
    };
    this.#loops.push(loop());
  }

  #advance(name: string): void {
    this.#progress.set(name, this.#progress.get(name)! + 1);
  }

  #fail(name: string, error: unknown): void {
    if (!this.#isClosing) this.failures.push(`${name}: ${String(error)}`);
  }
}

/** The application's own writes are not resent, so their outcome may be unknown. */
function unlessUnknown(error: unknown): void {
  if (!(error instanceof OutcomeUnknownError)) throw error;
}
