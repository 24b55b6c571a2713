import { expect, it } from 'vitest';
import {
  type Conclave,
  HoldLostError,
  isConclaveError,
  type Leadership,
  prefix,
  put,
  type StoreEvent,
} from '../../src/index.js';
import { Random, World } from '../../src/testing/index.js';
import { Dice } from '../lock/fuzz/dice.js';
import { Observer, outcome } from './fixture.js';

const defaultSeeds = 15;
const seeds = Number(process.env['CONCLAVE_FUZZ_SEEDS'] ?? defaultSeeds);
const from = Number(process.env['CONCLAVE_FUZZ_FROM'] ?? 1);
const steps = 150;

/** What has happened over all seeds: a fuzz that never gets anywhere finds nothing. */
const counts = { crowned: 0, lost: 0, proclaimed: 0, written: 0, transferred: 0 };

/** One process that wants to lead, again and again. */
class Contender {
  readonly client: Conclave;
  readonly #name: string;
  readonly #violations: string[];
  readonly #stop = new AbortController();
  readonly #held: Leadership[] = [];
  readonly over: Promise<unknown>;
  running = 0;
  #finish: (() => void) | undefined;
  #count = 0;

  constructor(client: Conclave, name: string, dice: Dice, violations: string[]) {
    this.client = client;
    this.#name = name;
    this.#violations = violations;
    const work = async (leadership: Leadership): Promise<void> => {
      if (++this.running > 1) violations.push(`${name}: two callbacks at a time`);
      this.#held.push(leadership);
      counts.crowned++;
      const ended = new Promise<void>((resolve) => (this.#finish = resolve));
      // Some stop as soon as they are told, others take their time.
      if (dice.oneIn(2)) leadership.signal.addEventListener('abort', () => this.#finish?.());
      await ended;
      this.running--;
      if (leadership.signal.reason instanceof HoldLostError) counts.lost++;
      if (dice.oneIn(3)) leadership.signal.throwIfAborted();
    };
    const onError = (error: unknown): void => void violations.push(`${name}: ${String(error)}`);
    const options = { value: name, pauseMs: 200, priority: dice.pick([0, 0, 1, 2]), onError };
    this.over = outcome(client.election('e').lead(work, { ...options, signal: this.#stop.signal }));
  }

  get leads(): boolean {
    return this.#held.some((leadership) => leadership.isHeld());
  }

  /** Something that a leader may do. */
  act(dice: Dice, others: readonly string[]): void {
    const leadership = this.#held.at(-1);
    if (!leadership || this.running === 0) return;
    const wanted = others.filter((key) => key !== leadership.key);
    const roll = dice.below(10);
    if (roll < 4) {
      this.#expect('proclaimed', leadership.proclaim(`${this.#name}.${++this.#count}`), []);
    } else if (roll < 7) {
      const writing = leadership.commit([put('app/token', `${leadership.fencingToken}`)]);
      this.#expect('written', writing, ['FENCED_OUT', 'OUTCOME_UNKNOWN', 'UNAVAILABLE']);
    } else if (roll < 9 && wanted.length > 0) {
      const transferring = leadership.transferTo(dice.pick(wanted), { timeoutMs: 3_000 });
      this.#expect('transferred', transferring, ['NOT_FOUND', 'WAIT_TIMEOUT']);
    } else {
      this.finish();
    }
  }

  finish(): void {
    this.#finish?.();
  }

  stop(): void {
    this.#stop.abort('enough');
    this.finish();
  }

  /** Whoever leads may lose it at any time, or be told to stop; nothing else may go wrong but what is named. */
  #expect(what: keyof typeof counts, doing: Promise<unknown>, codes: readonly string[]): void {
    doing.then(
      () => counts[what]++,
      (error: unknown) => {
        const isKnown = isConclaveError(error) && ['HOLD_LOST', ...codes].includes(error.code);
        const isStopped = error === 'enough' || String(error).includes('is handed over');
        if (!isKnown && !isStopped) this.#violations.push(`${this.#name}: ${String(error)}`);
      },
    );
  }
}

function disturb(world: World, dice: Dice, client: Conclave, compacts: boolean): void {
  const faults: { weight: number; hit: () => void }[] = [
    { weight: 3, hit: () => world.partition(client, { refuses: dice.oneIn(2) }) },
    { weight: 2, hit: () => world.partition(client, { blocks: 'replies' }) },
    { weight: 3, hit: () => world.heal(client) },
    { weight: 2, hit: () => world.lagWatches(client, [0, dice.below(1_500)]) },
    {
      weight: 2,
      hit: () => world.latency(client, { requestMs: [0, dice.below(200)], replyMs: [0, dice.below(200)] }),
    },
    { weight: 3, hit: () => void world.dropReply(client, { method: 'txn' }) },
    { weight: 2, hit: () => void world.dropRequest(client, { method: 'txn' }) },
    { weight: 3, hit: () => void world.delayRequest(client, { method: 'txn', ms: dice.below(20_000) }) },
    { weight: 3, hit: () => void world.repeatRequest(client, { method: 'txn', ms: dice.below(20_000) }) },
    { weight: 3, hit: () => world.breakStreams(client, dice.pick(['watch', 'keepAlive'])) },
    { weight: 1, hit: () => world.pause(client) },
    { weight: 3, hit: () => world.resume(client) },
    { weight: 1, hit: () => world.leaderChange() },
    { weight: 1, hit: () => world.jumpWall(client, dice.pick([-5_000, 2_000, 60_000])) },
    { weight: compacts ? 2 : 0, hit: () => void world.compactUnderWatches(client) },
  ];
  dice.pickWeighted(faults).hit();
}

function mend(world: World, clients: readonly Conclave[]): void {
  for (const client of clients) {
    world.heal(client);
    world.resume(client);
    world.lagWatches(client, 0);
    world.latency(client, {});
  }
}

/** Who has led, revision by revision, by what the store itself has told. */
class Truth {
  readonly values: (string | undefined)[] = [undefined];
  readonly tokens: bigint[] = [];
  /** Values that an older one of the same leader has overwritten. */
  readonly wentBack: string[] = [];
  #leader: { readonly token: bigint; readonly number: number } | undefined;
  #last = '';
  readonly #tickets = new Map<string, StoreEvent['kv']>();

  constructor(world: World) {
    const listener = { created: () => {}, ended: () => {} };
    world.store.listen(
      prefix('conclave/election/e/'),
      {},
      { ...listener, events: (_, events) => this.#line(events) },
    );
    world.store.listen('app/token', {}, { ...listener, events: (_, [event]) => this.#token(event) });
  }

  #line(events: readonly StoreEvent[]): void {
    for (const { type, kv } of events) {
      const key = Buffer.from(kv.key).toString();
      if (type === 'delete') this.#tickets.delete(key);
      else this.#tickets.set(key, kv);
    }
    const [leader] = [...this.#tickets.values()].sort((a, b) => Number(a.createRevision - b.createRevision));
    const value = leader && (JSON.parse(Buffer.from(leader.value).toString()) as { value: string }).value;
    const told = leader ? `${leader.createRevision} ${value}` : '';
    if (told !== this.#last) this.values.push(value);
    this.#last = told;
    // Each proclaims numbers that grow.
    const number = Number(value?.split('.')[1] ?? 0);
    const isSameLeader = leader?.createRevision === this.#leader?.token;
    if (leader && isSameLeader && number < (this.#leader?.number ?? 0)) this.wentBack.push(told);
    this.#leader = leader && { token: leader.createRevision, number };
  }

  #token(event: StoreEvent | undefined): void {
    this.tokens.push(BigInt(Buffer.from(event?.kv.value ?? []).toString() || 0));
  }
}

function isPartOf(some: readonly unknown[], all: readonly unknown[]): boolean {
  let at = 0;
  for (const each of some) at = all.indexOf(each, at) + 1 || Infinity;
  return at <= all.length;
}

async function fuzz(seed: number): Promise<readonly string[]> {
  const violations: string[] = [];
  await using world = await World.open({ seed });
  const dice = new Dice(new Random(seed));
  const compacts = seed % 3 === 0;
  const truth = new Truth(world);
  const watching = await world.client();
  const clients = await Promise.all([1, 2, 3, 4].map(() => world.client({ sessionTtlMs: 3_000 })));
  const observed = [watching, ...clients];
  const observers: Observer[] = [];
  await world.settle();
  const contenders = clients.map((client, i) => new Contender(client, `c${i}`, dice.split(i), violations));

  for (let step = 0; step < steps; step++) {
    const beginner = observed[step / 30];
    if (beginner) observers.push(new Observer(beginner.election('e')));
    await world.advance(dice.below(400));
    const leading = contenders.find(({ leads }) => leads);
    const hit = dice.oneIn(2) && leading ? leading.client : dice.pick(observed);
    if (dice.oneIn(2)) disturb(world, dice, hit, compacts);
    const { kvs } = await world.store.get(prefix('conclave/election/e/'), { keysOnly: true });
    const others = kvs.slice(1).map(({ key }) => Buffer.from(key).toString());
    dice.pick(contenders).act(dice, others);
    const leaders = contenders.filter(({ leads }) => leads).length;
    if (leaders > 1) violations.push(`${leaders} lead at ${world.now()} ms`);
  }

  mend(world, observed);
  await world.advance(60_000);
  for (const { running } of contenders) if (running > 0) contenders.forEach((each) => each.finish());
  await world.advance(10_000);
  if (!contenders.some(({ leads }) => leads)) violations.push('nobody leads although all is well again');
  for (const contender of contenders) contender.stop();
  const ends = await world.run(Promise.all(contenders.map(({ over }) => over)));
  if (ends.some((end) => end !== undefined)) violations.push(`lead ended with ${String(ends)}`);
  await world.advance(60_000);

  const sorted = [...truth.tokens].sort((a, b) => Number(a - b));
  if (sorted.some((token, i) => token !== truth.tokens[i]))
    violations.push('an older leader has written later');
  for (const value of truth.wentBack) violations.push(`${value} was proclaimed after a newer one`);
  observers.forEach(({ values }, i) => {
    const whole = truth.values.slice(-values.length); // from when it began
    const isRight = compacts ? isPartOf(values, truth.values) : values.join() === whole.join();
    if (!isRight) violations.push(`observer ${i}: ${values.join()}\n        truth: ${truth.values.join()}`);
    if (values.at(-1) !== undefined) violations.push(`observer ${i} has not seen the end`);
  });
  await Promise.all(observers.map((observer) => observer.stop()));
  return violations;
}

it(
  `an election keeps its promises under all faults at once, from seed ${from} on, ${seeds} times #election-4`,
  { timeout: 30_000 + seeds * 5_000 },
  async () => {
    const failures: string[] = [];
    for (let seed = from; seed < from + seeds && failures.length < 3; seed++) {
      const violations = await fuzz(seed).catch((error: unknown) => [String(error)]);
      const command = `CONCLAVE_FUZZ_FROM=${seed} CONCLAVE_FUZZ_SEEDS=1 npm run test:fuzz -- election/fuzz`;
      if (violations.length > 0)
        failures.push([`seed ${seed}; to repeat: ${command}`, ...violations].join('\n'));
    }
    if (process.env['CONCLAVE_FUZZ_SEEDS']) console.log(counts);
    expect(failures.join('\n\n')).toBe('');
    if (seeds < defaultSeeds) return;
    for (const [what, count] of Object.entries(counts)) expect(count, what).toBeGreaterThan(seeds);
  },
);
