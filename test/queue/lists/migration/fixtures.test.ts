import { describe, expect, it } from 'vitest';
import { type Conclave, type Op, remove } from '../../../../src/index.js';
import { type Fault, World } from '../../../../src/testing/index.js';
import { OldStore, type RecordedRelease, recordedSince, storedBy } from '../../../project/released/stored.js';
import { isFullSize } from '../../../support/full-size.js';
import { expectConvertedKeys, expectDrains, expectSameJobs } from './expectations.js';
import { fillOldQueue } from './old-backlogs.js';
import { keysOf, type QueueKeys } from './old-jobs.js';
import { checkOneHome } from './one-home.js';

/** Queues of format 1 without workers. The other processes remain, so the conversion has to end their maintenance. */
class Scene implements AsyncDisposable {
  readonly world: World;
  readonly #before: Map<string, QueueKeys>;
  readonly #old: OldStore | undefined;
  readonly #invariant: AsyncDisposable;

  static async of(release: RecordedRelease): Promise<Scene> {
    const old = await OldStore.open(release);
    const names = new Set<string>();
    for (const { key, value } of storedBy(release).keys) {
      const [, name, rest = ''] = /^conclave\/queue\/([^/]+)\/(.*)/.exec(key) ?? [];
      const isOfWorker = /^(workers\/t|permits|limit-keepers|active\/[^/]+)\//.test(rest);
      if (isOfWorker || (name && value.includes('"name":"stalled"')))
        old.world.engine.execute('remove', remove(key));
      if (rest.startsWith('floor/ready/')) names.add(decodeURIComponent(name!));
    }
    return new Scene(old.world, [...names], old);
  }

  /** Each kind of step is needed more than once for this queue, unlike for those of the fixtures. */
  static async generated(): Promise<Scene> {
    const world = await World.open({ trace: false });
    fillOldQueue(world, 'q', { state: 'mixed', ids: 'generated', size: 150 });
    return new Scene(world, ['q']);
  }

  private constructor(world: World, names: readonly string[], old?: OldStore) {
    this.world = world;
    this.#old = old;
    this.#before = new Map(names.map((name) => [name, keysOf(world, name)]));
    this.#invariant = checkOneHome(world);
  }

  get names(): readonly string[] {
    return [...this.#before.keys()];
  }

  ignore(names: readonly string[]): void {
    for (const name of names) this.#before.delete(name);
  }

  async convert(): Promise<void> {
    const client = await this.world.client();
    await this.world.run(Promise.all(this.names.map((name) => client.queue(name).inspect())));
  }

  /** Checks the keys, and returns those that the conversion wrote, without what depends on its process and time. */
  result(): string[] {
    const ofConverter = /^(live\/(arrivals|moves)|keepers\/sealed)$/;
    return this.names.flatMap((name) => {
      expectConvertedKeys(this.world, name, this.#before.get(name)!);
      return [...keysOf(this.world, name)]
        .filter(([key, { modified }]) => modified !== this.#before.get(name)!.get(key)?.modified)
        .filter(([key]) => !ofConverter.test(key))
        .map(([key, { value, lease }]) =>
          `${name}/${key} ${lease} ${key === 'live/starts/log/' ? value.replace(/\d{4,}(\.\d+)?/g, '') : value}`
            .replace(/\b([\da-f]{16})[\da-f]{12}\b/g, '$1')
            .replace(/"cancel":.*/, 'cancel'),
        )
        .sort();
    });
  }

  async expectSameJobs(): Promise<void> {
    const client = await this.world.client();
    for (const [name, before] of this.#before)
      await this.world.run(expectSameJobs(client.queue(name), name, before));
  }

  async expectDrains(): Promise<void> {
    const { world } = this;
    await this.#old?.endOldProcesses();
    const client = await world.client();
    const drains = [...this.#before].map(([name, before]) =>
      expectDrains(world, client.queue(name), { name, before }),
    );
    await world.run(Promise.all(drains), { limitMs: 200_000 });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await using _ = this.#old ?? this.world;
    await this.#invariant[Symbol.asyncDispose]();
  }
}

function isWrite(op: Op): boolean {
  return op.kind === 'txn' ? [...op.then, ...op.else].some(isWrite) : op.kind !== 'get';
}

type Injection = (world: World, client: Conclave, nth: number) => Fault;

const nthWrite = (nth: number) => ({ method: 'txn', where: isWrite, nth }) as const;

/** Acts before the request that follows a transaction, and drops that request. */
const afterWrite =
  (act: (world: World, client: Conclave) => unknown): Injection =>
  (world, client, nth) => {
    let writes = 0;
    const where = (request: object): boolean => {
      const isNext = writes === nth;
      if (isNext) act(world, client);
      else if ('kind' in request && isWrite(request as Op)) writes++;
      return isNext;
    };
    return world.dropRequest(client, { where });
  };

const crash = afterWrite((world, client) => world.crash(client));

/** After any of these, the call that started the conversion still resolves. */
const survivable: Readonly<Record<string, Injection>> = {
  'a lost response': (world, client, nth) => world.dropReply(client, nthWrite(nth)),
  'a duplicate request': (world, client, nth) => world.repeatRequest(client, { ...nthWrite(nth), ms: 100 }),
  'a duplicate request after the end': (world, client, nth) =>
    world.repeatRequest(client, { ...nthWrite(nth), ms: 4_000 }),
  'a request that its retry overtakes': (world, client, nth) =>
    world.delayRequest(client, { ...nthWrite(nth), ms: 400 }),
  'a compaction': afterWrite((world) => world.compact()),
};

const scenes = [
  ...recordedSince().map(
    ([commit, release]) => [`the queues of ${commit}`, () => Scene.of(release)] as const,
  ),
  ['a generated queue', () => Scene.generated()] as const,
];

/** The default size has the first release, the latest release and the generated queue. */
describe.each(isFullSize ? scenes : [scenes[0]!, ...scenes.slice(-2)])('%s', (title, open) => {
  const hasAllFaults = isFullSize || title === 'a generated queue';

  async function undisturbedResult(): Promise<string[]> {
    await using scene = await open();
    await scene.convert();
    return scene.result();
  }

  /** Injects a fault at the first transaction of each queue's conversion, then at the second, and so on. */
  async function atEachTransaction(
    inject: Injection,
    finish: (scene: Scene, calls: Promise<unknown>) => Promise<unknown>,
  ) {
    const expected = await undisturbedResult();
    const finished: string[] = [];
    for (let nth = 1; ; nth++) {
      await using scene = await open();
      scene.ignore(finished);
      const { world } = scene;
      const clients = await Promise.all(scene.names.map(() => world.client()));
      const faults = clients.map((client) => inject(world, client, nth));
      await finish(scene, Promise.all(scene.names.map((name, i) => clients[i]!.queue(name).inspect())));
      await world.advance(5_000);
      const isOfScene = (line: string): boolean => scene.names.includes(line.slice(0, line.indexOf('/')));
      expect(scene.result(), `at transaction ${nth}`).toEqual(expected.filter(isOfScene));
      finished.push(...scene.names.filter((_, i) => !faults[i]!.hasFired));
      if (!faults.some(({ hasFired }) => hasFired)) {
        expect(nth).toBeGreaterThan(5);
        return;
      }
      if (!isFullSize || inject !== crash) continue;
      await scene.expectSameJobs();
      await scene.expectDrains();
    }
  }

  it('every job is converted, and starts once and in order', async () => {
    await using scene = await open();
    await scene.convert();
    expect(scene.result()).not.toEqual([]);
    await scene.expectSameJobs();
    await scene.expectDrains();
  });

  if (hasAllFaults)
    it('another process resumes the conversion after a crash at any transaction', () =>
      atEachTransaction(crash, (scene) => scene.world.advance(2_000).then(() => scene.convert())));

  if (hasAllFaults)
    it.each(Object.entries(survivable))('the conversion survives %s at any transaction', (_, inject) =>
      atEachTransaction(inject, (scene, calls) => scene.world.run(calls)),
    );

  if (hasAllFaults)
    it('another process takes over from one that stalls at any transaction, and then continues', () =>
      atEachTransaction(
        (world, client, nth) => world.delayRequest(client, { ...nthWrite(nth), ms: 4_000, isSilent: true }),
        async (scene, calls) => {
          await scene.world.advance(1_500);
          await scene.convert();
          await scene.world.run(calls);
        },
      ));

  if (hasAllFaults)
    it.each([[[0, 0, 0]], [[2, 10, 30]], [[300, 300, 400]]])(
      'processes with round trips of %j ms convert concurrently',
      async (roundTripsMs) => {
        const expected = await undisturbedResult();
        await using scene = await open();
        const { world } = scene;
        const calls: Promise<unknown>[] = [];
        for (const ms of roundTripsMs) {
          const client = await world.client();
          world.latency(client, { requestMs: [ms / 4, ms / 2], replyMs: ms / 2 });
          calls.push(...scene.names.map((name) => client.queue(name).inspect()));
        }
        await world.run(Promise.all(calls));
        expect(scene.result()).toEqual(expected);
        await scene.expectSameJobs();
      },
    );
});
