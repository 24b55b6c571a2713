import { Cancellation } from '../../base/cancellation.js';
import { type Link, LinkedList } from '../../base/linked-list.js';
import type { Runtime, Timer } from '../../base/runtime.js';
import { whenAborted } from '../../base/when-aborted.js';
import { hasMend } from './etcd-version.js';
import { Footprint } from './footprint.js';
import { type KeyRange, type Op, put, type PutOp, txn, type TxnOp } from '../model/operations.js';
import { isSpaceExceeded, outcomeOf } from './outcome.js';
import type { Answer, TxnResult } from '../model/results.js';
import { type Transport, TransportError, type UnaryOptions } from '../transport.js';

/** What no other transaction of the same commit may read or write: lines, for example. */
export type Apart = readonly { readonly range: KeyRange }[];

export interface GroupOptions {
  readonly apart?: Apart | undefined;
  /** Others come in this turn of the event loop: it goes with them. @default false */
  readonly withTurn?: boolean | undefined;
}

/** A transaction that waits for the next commit, or is a part of one. */
interface Member {
  readonly endpoint: string;
  readonly op: TxnOp;
  readonly footprint: Footprint;
  readonly options: UnaryOptions;
  readonly settle: (answer: Answer<TxnResult> | Promise<Answer<TxnResult>>) => void;
  readonly fail: (error: unknown) => void;
  /** The commit in which it was sent, if it was one of several. */
  sent: SentCommit | undefined;
}

/** Several that are under way as one request. */
interface SentCommit {
  readonly members: readonly Member[];
  /** Ends the request. */
  readonly over: Cancellation;
}

/** What will go as one request. */
interface Commit {
  readonly members: Member[];
  /** Of all of them. */
  readonly footprint: Footprint;
}

/** Before these etcd does not ask for permissions in nested transactions. */
const checksNested = { 4: 42, 5: 28, 6: 9 };
/** How long the next commit waits for those under way: a silent etcd holds up no more than that. */
const patienceMs = 20;
/** So many that are urgent go without waiting for those under way. Of more the costs would be felt. */
const maxUrgent = 4;
/** etcd's `--max-txn-ops`: operations at one level, with those of the levels above. */
const maxDepth = 128;
/** A third of etcd's `--max-request-bytes`: not every byte is counted. */
const maxBytes = 512 * 1024;
/** How many of the commits that are being put together are looked through for room: all would take long if thousands wait. */
const lookBack = 4;
/** How many are put together in one turn of the event loop. */
const maxPerTurn = 256;

/**
 * Sends a transaction at once if none is under way. Those that come meanwhile go together as soon as it is answered: a commit of
 * many costs etcd, and this process, little more than a commit of one.
 *
 * Guarantees: each is answered as if all had been sent one by one, but that those of one commit share its revision. Those that
 * conflict are in different commits, and sent in the order in which they came.
 */
export class GroupCommit {
  readonly #transport: Transport;
  readonly #runtime: Runtime;
  /** Those for which the others wait; undefined if there is none, and then nothing waits. */
  #underWay: { readonly sentAt: number } | undefined;
  readonly #waiting = new LinkedList<Member>();
  #timer: Timer | undefined;
  #urgent = 0;
  /** Of a user: whether its permissions are checked in a commit as elsewhere, by endpoint. */
  readonly #isChecked = new Map<string, boolean>();
  /** The store was over its quota when it was last asked to put something. */
  #isFull = false;

  constructor(transport: Transport, runtime: Runtime) {
    this.#transport = transport;
    this.#runtime = runtime;
  }

  /** As `Transport.unary`. @param apart see `CommitOptions.apart` */
  async send(
    endpoint: string,
    op: TxnOp,
    options: UnaryOptions,
    { apart = [], withTurn = false }: GroupOptions = {},
  ): Promise<Answer<TxnResult>> {
    if (this.#transport.hasUser && !this.#checksPermissions(endpoint))
      return this.#sendAlone(endpoint, op, options);
    if (!this.#underWay && withTurn) this.#gather();
    if (!this.#underWay) return this.#whileOthersWait(this.#sendAlone(endpoint, op, options));
    const footprint = Footprint.of(op);
    if (!footprint.writes || footprint.readsPast) return this.#sendAlone(endpoint, op, options);
    for (const { range } of apart) footprint.claim(range);
    return new Promise((settle, fail) => {
      const link = this.#waiting.add({ endpoint, op, footprint, options, settle, fail, sent: undefined });
      whenAborted(options.signal, () => this.#giveUp(link)); // not forgotten: the signal is that of one call
      this.#startTimer();
    });
  }

  /** The same for one that somebody waits for elsewhere. */
  async sendUrgent(
    endpoint: string,
    op: TxnOp,
    options: UnaryOptions,
    group?: GroupOptions,
  ): Promise<Answer<TxnResult>> {
    if (!this.#underWay || this.#urgent >= maxUrgent) return this.send(endpoint, op, options, group);
    this.#urgent++;
    try {
      return await this.#sendAlone(endpoint, op, options);
    } finally {
      this.#urgent--;
    }
  }

  /** Until this turn of the event loop is over. */
  #gather(): void {
    if (!this.#runtime.afterThisTurn) return;
    const turn = { sentAt: this.#runtime.now() };
    this.#underWay = turn;
    this.#runtime.afterThisTurn(() => {
      if (this.#underWay === turn) this.#sendWaiting();
    });
  }

  #checksPermissions(endpoint: string): boolean {
    const isChecked = this.#isChecked.get(endpoint);
    if (isChecked === undefined) void this.#askVersion(endpoint);
    return isChecked ?? false;
  }

  async #askVersion(endpoint: string): Promise<void> {
    this.#isChecked.set(endpoint, false);
    const options = { signal: new Cancellation(), requireLeader: false };
    try {
      const { version } = await this.#transport.unary(endpoint, 'status', {}, options);
      this.#isChecked.set(endpoint, hasMend(version, checksNested));
    } catch {
      this.#isChecked.delete(endpoint); // to be asked again
    }
  }

  /** Its caller has given it up. */
  #giveUp(link: Link<Member>): void {
    const { sent, options, fail } = link.value;
    const reason: unknown = options.signal.reason;
    const text = 'cancelled by the caller';
    fail(new TransportError('cancelled', text, { neverSent: !sent, cause: reason }));
    if (sent?.members.every((member) => member.options.signal.aborted)) sent.over.abort(reason);
    this.#waiting.remove(link);
    if (this.#waiting.isEmpty) this.#cancelTimer();
  }

  async #whileOthersWait<T>(answer: Promise<T>, isShared = false): Promise<T> {
    const underWay = { sentAt: this.#runtime.now() };
    this.#underWay = underWay;
    const next = (): void => {
      if (this.#underWay === underWay) this.#sendWaiting();
    };
    try {
      return await answer;
    } finally {
      if (!isShared && this.#waiting.isEmpty) {
        if (this.#underWay === underWay) this.#underWay = undefined;
      } else if (this.#runtime.afterArrivals) {
        this.#runtime.afterArrivals(next); // those that were answered together mostly ask again together
      } else {
        next();
      }
    }
  }

  #startTimer(): void {
    if (!this.#underWay || this.#timer) return;
    const leftMs = Math.max(0, this.#underWay.sentAt + patienceMs - this.#runtime.now());
    this.#timer = this.#runtime.setTimer(leftMs, () => this.#sendWaiting(), { isLimit: true });
  }

  #cancelTimer(): void {
    this.#timer?.cancel();
    this.#timer = undefined;
  }

  #sendWaiting(): void {
    this.#cancelTimer();
    this.#underWay = undefined;
    const members = this.#next();
    if (members.length === 0) return;
    const commits = this.#arrange(members);
    void this.#whileOthersWait(Promise.all(commits.map(({ members }) => this.#sendTogether(members))), true);
    if (members.length === maxPerTurn) this.#runtime.afterArrivals?.(() => this.#sendWaiting());
  }

  /** All that wait; but thousands are no reason for the event loop to stand still. */
  #next(): readonly Member[] {
    const most = this.#runtime.afterArrivals ? maxPerTurn : Infinity;
    const members: Member[] = [];
    while (members.length < most) {
      const member = this.#waiting.takeFirst();
      if (!member) break;
      members.push(member);
    }
    return members;
  }

  /**
   * In as few commits as can be. They all go at once: if one that conflicts with others waited for their answer, a semaphore would
   * give out a permit for each round trip.
   */
  #arrange(members: readonly Member[]): readonly Commit[] {
    const commits: Commit[] = [];
    for (const member of members) {
      let commit = this.#placeFor(member, commits.slice(-lookBack));
      if (!commit) commits.push((commit = { members: [], footprint: new Footprint() }));
      commit.members.push(member);
      commit.footprint.add(member.footprint);
    }
    return commits;
  }

  /** The first of these with room for it, but none before one with which it conflicts. */
  #placeFor(member: Member, commits: readonly Commit[]): Commit | undefined {
    const first = commits.findIndex((commit) => this.#mayJoin(member, commit));
    if (first < 0) return undefined;
    const open = commits.slice(first);
    const conflicting = open.findLastIndex(({ footprint }) => footprint.conflictsWith(member.footprint));
    return open.slice(conflicting + 1).find((commit) => this.#mayJoin(member, commit));
  }

  #mayJoin({ endpoint, op, footprint }: Member, { members, footprint: others }: Commit): boolean {
    const [first] = members;
    return (
      first?.endpoint === endpoint &&
      // What is given up on the way to a connection was never sent, and the transport says so to each that asked it.
      this.#transport.isConnected?.(endpoint) !== false &&
      // Without space only what deletes is done, and a put beside it would keep it from that.
      (!this.#isFull || (firstPut([op]) === undefined) === (firstPut([first.op]) === undefined)) &&
      members.length + 1 + Math.max(footprint.depth, others.depth) <= maxDepth &&
      footprint.bytes + others.bytes <= maxBytes
    );
  }

  /** Never rejects. */
  async #sendTogether(members: readonly Member[]): Promise<void> {
    const [first, ...others] = members;
    if (!first) return;
    if (others.length === 0) return this.#sendMemberAlone(first);
    const over = new Cancellation();
    const sent = { members, over };
    for (const member of members) member.sent = sent;
    try {
      const ops = members.map(({ op }) => op);
      const options = { ...first.options, signal: over };
      const { header, responses } = await this.#sendAlone(
        first.endpoint,
        beside(ops, firstPut(ops)),
        options,
      );
      members.forEach(({ settle }, i) => settle({ ...(responses[i] as TxnResult), header }));
    } catch (error) {
      if (!(error instanceof TransportError) || outcomeOf(error) !== 'refused') {
        for (const { fail } of members) fail(error);
        return;
      }
      // Nothing of it was done, and one of them may be the only reason.
      const still = members.filter(({ options }) => !options.signal.aborted);
      await Promise.all(still.map((member) => this.#sendMemberAlone(member)));
    }
  }

  async #sendMemberAlone({ endpoint, op, options, settle }: Member): Promise<void> {
    const answer = this.#sendAlone(endpoint, op, options);
    settle(answer);
    await answer.catch(() => {});
  }

  async #sendAlone(endpoint: string, op: TxnOp, options: UnaryOptions): Promise<Answer<TxnResult>> {
    const hidden = hiddenPut(op);
    try {
      const sent = hidden ? beside([op], hidden) : op;
      const answer = await this.#transport.unary(endpoint, 'txn', sent, options);
      if (this.#isFull && firstPut([op])) this.#isFull = false;
      return hidden ? { ...(answer.responses[0] as TxnResult), header: answer.header } : answer;
    } catch (error) {
      if (isSpaceExceeded(error)) this.#isFull = true;
      throw error;
    }
  }
}

/**
 * One transaction of several. The server holds against its quota only what is put at the top level: nested puts pass it, even
 * under the alarm (measured on 3.4.23). So `probe`, one of the puts in them, is put beside them too, in a branch that never runs.
 */
function beside(ops: readonly TxnOp[], probe: PutOp | undefined): TxnOp {
  return txn({ then: ops, else: probe ? [put(probe.key, '')] : [] });
}

/** The first put in its nested transactions, if there is none beside them. */
function hiddenPut(op: TxnOp): PutOp | undefined {
  let hidden: PutOp | undefined;
  for (const branch of [op.then, op.else])
    for (const each of branch) {
      if (each.kind === 'put') return undefined;
      if (each.kind === 'txn') hidden ??= firstPut([each]);
    }
  return hidden;
}

function firstPut(ops: readonly Op[]): PutOp | undefined {
  for (const op of ops) {
    if (op.kind === 'put') return op;
    const found = op.kind === 'txn' ? (firstPut(op.then) ?? firstPut(op.else)) : undefined;
    if (found) return found;
  }
  return undefined;
}
