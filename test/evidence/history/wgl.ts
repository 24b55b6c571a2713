import type { Violation } from './record.js';

/** The sequential specification that a history is checked against. */
export interface Model<State, Call> {
  readonly name: string;
  readonly initial: State;
  /**
   * Returns the state after a call, or undefined if the call cannot have its recorded result in this state.
   */
  step(state: State, call: Call): State | undefined;
  /** Returns a string that is equal for two states if and only if the states are equal. */
  keyOf(state: State): string;
  /** Formats a call for reports. */
  describe(call: Call): string;
}

/**
 * A call with the interval during which it was in flight. It takes effect at one moment in that closed
 * interval.
 */
export interface Timed<Call> {
  readonly call: Call;
  readonly client: string;
  readonly from: number;
  /** Infinity if the outcome is unknown. The call then takes effect at some moment after `from`, or never. */
  readonly to: number;
}

export type Verdict =
  | { readonly kind: 'linearizable'; readonly steps: number }
  | { readonly kind: 'illegal'; readonly steps: number; readonly report: string }
  /** The search reached its step limit without deciding. */
  | { readonly kind: 'gave up'; readonly steps: number };

export interface SearchOptions {
  /** @default 5 million, which takes a few seconds */
  readonly maxSteps?: number;
}

/**
 * Searches for an order of the calls in which each takes effect within its interval and the model produces
 * all recorded results.
 *
 * This is the algorithm of Wing and Gong ("Testing and verifying concurrent objects", 1993) with Lowe's cache
 * ("Testing for linearizability", 2017), as in porcupine. A depth-first search removes a call from the list
 * of all start and end events ("lift"), proceeds to the next end event, and backtracks ("unlift") when no
 * call can be next. It caches each visited pair of (linearized calls, state).
 *
 * - Each pair is cached as one number (Zobrist hashing) instead of a set of n bits, so a long history fits in
 *   memory without being split. A hash collision can only make a legal history look illegal, so an illegal
 *   verdict is confirmed by a second search with a different salt.
 * - Calls that touch at one moment may take effect in either order. If many do, as when virtual time does not
 *   advance, the search space explodes. Recorders must therefore give each entry a distinct time.
 * - Calls with an unknown outcome are tried last. Otherwise the search would first assume that each took
 *   effect immediately.
 */
export function linearize<State, Call>(
  model: Model<State, Call>,
  calls: readonly Timed<Call>[],
  { maxSteps = 5_000_000 }: SearchOptions = {},
): Verdict {
  const first = new Search(model, calls, 0).run(maxSteps);
  return first.kind === 'illegal' ? new Search(model, calls, 1).run(maxSteps) : first;
}

/** Runs `linearize` as a checker. Giving up also counts as a violation. */
export function checkLinearizable<State, Call>(
  model: Model<State, Call>,
  calls: readonly Timed<Call>[],
  options?: SearchOptions,
): Violation[] {
  const verdict = linearize(model, calls, options);
  if (verdict.kind === 'linearizable') return [];
  const what = verdict.kind === 'illegal' ? verdict.report : `gave up after ${verdict.steps} steps`;
  return [{ rule: `linearizable ${model.name}`, what }];
}

/** A linearized call, with the state needed to backtrack. */
interface Frame<State> {
  readonly node: number;
  readonly before: State;
}

/**
 * The search over two linked lists: the start and end events of known calls in time order, followed by the
 * unknown calls.
 */
class Search<State, Call> {
  readonly #model: Model<State, Call>;
  /** The known calls sorted by start time, followed by the unknown calls sorted by start time. */
  readonly #calls: readonly Timed<Call>[];
  readonly #known: number;
  /** The call index of each node, or `~call` for an end event. */
  readonly #callOf: Int32Array;
  readonly #endOf: Int32Array;
  readonly #next: Int32Array;
  readonly #before: Int32Array;
  readonly #unknownHead: number;
  readonly #sentinel: number;
  readonly #salt: number;
  readonly #states = new Map<string, number>();
  readonly #seen = new Set<number>();
  /** The two halves of the hash of the linearized calls. */
  #high = 0;
  #low = 0;
  #most = -1;
  #stuck: { readonly state: State; readonly waiting: readonly number[] } | undefined;

  constructor(model: Model<State, Call>, calls: readonly Timed<Call>[], salt: number) {
    const byBegin = [...calls].sort((a, b) => a.from - b.from);
    const known = byBegin.filter(({ to }) => to !== Infinity);
    this.#model = model;
    this.#salt = salt;
    this.#known = known.length;
    this.#calls = [...known, ...byBegin.filter(({ to }) => to === Infinity)];
    // Node 0 is the head of the known calls. Their start and end events follow, then the head of the unknown
    // calls, then the unknown calls.
    this.#unknownHead = 2 * known.length + 1;
    this.#sentinel = this.#unknownHead + 1 + (calls.length - known.length);
    this.#callOf = new Int32Array(this.#sentinel + 1);
    this.#endOf = new Int32Array(this.#sentinel + 1);
    this.#next = Int32Array.from({ length: this.#sentinel + 1 }, (_, node) => node + 1);
    this.#before = Int32Array.from({ length: this.#sentinel + 1 }, (_, node) => node - 1);
    this.#layOut();
  }

  #layOut(): void {
    const ends = Array.from({ length: this.#known }, (_, call) => call);
    ends.sort((a, b) => this.#at(a).to - this.#at(b).to);
    const starts = new Int32Array(this.#known);
    let node = 1;
    let started = 0;
    for (const call of ends) {
      // A call that starts exactly when another ends may take effect before it.
      for (; started < this.#known && this.#at(started).from <= this.#at(call).to; started++) {
        this.#callOf[node] = started;
        starts[started] = node++;
      }
      this.#callOf[node] = ~call;
      this.#endOf[starts[call] ?? 0] = node++;
    }
    for (let call = this.#known; call < this.#calls.length; call++) this.#callOf[++node] = call;
  }

  run(maxSteps: number): Verdict {
    const model = this.#model;
    const callOf = this.#callOf;
    const next = this.#next;
    const frames: Frame<State>[] = [];
    let state = model.initial;
    let left = this.#known;
    let node = this.#first(0);
    // An unknown call may be next only if it started before this bound, the earliest end of a known call that
    // is not yet linearized. Backtracking over an unknown call leaves the bound unchanged. After backtracking
    // over a known call, the scan reaches that end event again.
    let bound = Infinity;
    let steps = 0;
    while (left > 0) {
      const call = callOf[node] ?? 0;
      const isDone = node === this.#sentinel || (node > this.#unknownHead && this.#at(call).from > bound);
      if (!isDone && call < 0) {
        bound = this.#at(~call).to;
        node = this.#first(this.#unknownHead);
      } else if (!isDone) {
        if (++steps > maxSteps) return { kind: 'gave up', steps };
        const after = model.step(state, this.#at(call).call);
        if (after === undefined || !this.#isNew(call, after)) {
          node = next[node] ?? 0;
          continue;
        }
        frames.push({ node, before: state });
        state = after;
        this.#toggle(call);
        this.#lift(node);
        if (call < this.#known) left--;
        node = this.#first(0);
      } else {
        if (frames.length > this.#most) this.#remember(frames.length, state);
        const frame = frames.pop();
        if (!frame) return { kind: 'illegal', steps, report: this.#report() };
        state = frame.before;
        this.#toggle(callOf[frame.node] ?? 0);
        this.#unlift(frame.node);
        if ((callOf[frame.node] ?? 0) < this.#known) left++;
        node = next[frame.node] ?? 0;
      }
    }
    return { kind: 'linearizable', steps };
  }

  #at(call: number): Timed<Call> {
    return this.#calls[call]!;
  }

  #first(head: number): number {
    return this.#next[head] ?? 0;
  }

  #lift(node: number): void {
    this.#unlink(node);
    const end = this.#endOf[node] ?? 0;
    if (end > 0) this.#unlink(end);
  }

  /**
   * Reverses `#lift` in the opposite order. Otherwise a start event next to its end event would be misplaced.
   */
  #unlift(node: number): void {
    const end = this.#endOf[node] ?? 0;
    if (end > 0) this.#relink(end);
    this.#relink(node);
  }

  #unlink(node: number): void {
    const [before, after] = [this.#before[node] ?? 0, this.#next[node] ?? 0];
    this.#next[before] = after;
    this.#before[after] = before;
  }

  #relink(node: number): void {
    this.#next[this.#before[node] ?? 0] = node;
    this.#before[this.#next[node] ?? 0] = node;
  }

  #toggle(call: number): void {
    this.#high ^= mixHash(2 * call, this.#salt);
    this.#low ^= mixHash(2 * call + 1, this.#salt);
  }

  /**
   * Records the pair of the linearized calls (including this one) and the state. Returns whether the pair is
   * new.
   */
  #isNew(call: number, state: State): boolean {
    const key = this.#model.keyOf(state);
    let id = this.#states.get(key);
    if (id === undefined) this.#states.set(key, (id = this.#states.size));
    const high = this.#high ^ mixHash(2 * call, this.#salt) ^ mixHash(2 * id, this.#salt + 2);
    const low = this.#low ^ mixHash(2 * call + 1, this.#salt) ^ mixHash(2 * id + 1, this.#salt + 2);
    const { size } = this.#seen;
    // A number holds 53 bits.
    this.#seen.add((high >>> 11) * 2 ** 32 + (low >>> 0));
    return this.#seen.size > size;
  }

  /** Records a dead end, at which no call can be next, for the report. */
  #remember(taken: number, state: State): void {
    this.#most = taken;
    const waiting: number[] = [];
    let node = this.#first(0);
    for (; (this.#callOf[node] ?? 0) >= 0; node = this.#next[node] ?? 0)
      waiting.push(this.#callOf[node] ?? 0);
    this.#stuck = { state, waiting };
  }

  #report(): string {
    const { state, waiting } = this.#stuck ?? { state: this.#model.initial, waiting: [] };
    const lines = waiting.map((call) => {
      const { call: what, client, from, to } = this.#at(call);
      return `  ${client}: ${this.#model.describe(what)}, from ${from} to ${to}`;
    });
    return [
      `at most ${this.#most} of ${this.#calls.length} calls fit; then the state is ${this.#model.keyOf(state)}, and none of these can be next:`,
      ...lines,
    ].join('\n');
  }
}

/** Hashes an index to pseudorandom bits with the finalizer of MurmurHash3. */
function mixHash(index: number, salt: number): number {
  let bits = (Math.imul(index + 1, 0x9e3779b1) ^ Math.imul(salt + 1, 0x85ebca77)) | 0;
  bits = Math.imul(bits ^ (bits >>> 16), 0x85ebca6b);
  bits = Math.imul(bits ^ (bits >>> 13), 0xc2b2ae35);
  return bits ^ (bits >>> 16);
}
