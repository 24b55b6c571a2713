import type { Cluster, ClusterOptions } from '../../../support/rig/cluster.js';
import { guardMs } from '../../../support/rig/timeouts.js';
import { freeze, limitCpu } from './cgroup.js';
import { type MemberStatus, statusByGateway } from './gateway.js';
import { disposeAll, type Topology, inNamespaces, onLoopback } from './topology.js';
import { type LaunchOptions, Subprocess } from './subprocess.js';
import type { Links, Undo } from './links.js';
import { SlowDisk } from './slow-disk.js';
import { lacks, type Tool } from './tools.js';
import { chaosVersion } from './version.js';

/**
 * - `loopback`: needs no root. A proxy sits between each client and each member, and members connect to each
 *   other directly.
 * - `netns`: each member and each client has a network namespace, and any link between two of them can be
 *   impaired.
 */
export type Tier = 'loopback' | 'netns';

/** A capability of the machine or the rig that a fault requires. */
export type Need = Tool | 'loopback' | 'fsync' | 'three members';

export interface RigOptions {
  readonly tier: Tier;
  /** @default 3 */
  readonly members?: 1 | 3;
  /** The number of slots for client processes. @default 3 */
  readonly clients?: number;
  /** Additional etcd flags. */
  readonly flags?: readonly string[];
  /** Enables fsync, as in production. Disk faults require it. @default false */
  readonly fsync?: boolean;
  /** The command prefix for each member, on the loopback tier. See `MemberClocks`. */
  readonly enter?: readonly (readonly string[])[];
  /** @default `chaosVersion` */
  readonly version?: NonNullable<ClusterOptions['version']>;
  /** If set, authentication is enabled. @default disabled */
  readonly rootPassword?: string;
  /** The seed for random packet delays and duplicates. @default 1 */
  readonly seed?: number;
}

/**
 * A real cluster plus slots for client processes, on either tier. Members and slots are numbered from 0.
 * Disposal removes all processes, namespaces, cgroups and files.
 */
export class Rig implements AsyncDisposable {
  readonly tier: Tier;
  /** The number of members. */
  readonly members: number;
  /** The number of client slots. */
  readonly clients: number;
  /** Kills, pauses and restarts members. Network faults do not affect its operations. */
  readonly cluster: Cluster;
  readonly links: Links;
  readonly #hasFsync: boolean;
  readonly #rootPassword: string | undefined;
  readonly #topology: Topology;
  readonly #ids: readonly string[];
  readonly #subprocess = new Map<number, Subprocess>();
  readonly #undone = new Set<Undo>();

  private constructor(options: RigOptions, topology: Topology, ids: readonly string[]) {
    this.tier = options.tier;
    this.cluster = topology.cluster;
    this.links = topology.links;
    this.members = topology.cluster.endpoints.length;
    this.clients = options.clients ?? 3;
    this.#hasFsync = options.fsync ?? false;
    this.#rootPassword = options.rootPassword;
    this.#topology = topology;
    this.#ids = ids;
  }

  /** Starts the rig, and resolves when every member is serving. */
  static async start(options: RigOptions): Promise<Rig> {
    const {
      tier,
      members = 3,
      clients = 3,
      seed = 1,
      version = chaosVersion,
      fsync = false,
      flags = [],
      enter = [],
      rootPassword,
    } = options;
    const prepare = tier === 'netns' ? inNamespaces : onLoopback;
    const topology = await prepare({
      members,
      clients,
      seed,
      cluster: { members, version, fsync, flags, enter, ...(rootPassword !== undefined && { rootPassword }) },
    });
    try {
      const statuses = await Promise.all(
        topology.cluster.endpoints.map((endpoint) => statusByGateway(endpoint, guardMs, rootPassword)),
      );
      return new Rig(
        options,
        topology,
        statuses.map(({ id }) => id),
      );
    } catch (error) {
      await topology[Symbol.asyncDispose]();
      throw error;
    }
  }

  /** Returns a reason to skip if this machine does not support the tier. */
  static lacks(tier: Tier): string | undefined {
    return lacks('etcd') ?? (tier === 'netns' ? lacks('netns') : undefined);
  }

  /** The member endpoints for this process. Network faults do not affect them. */
  get endpoints(): readonly string[] {
    return this.cluster.endpoints;
  }

  /** Returns the member endpoints for the client in a slot. */
  endpointsFor(client: number): readonly string[] {
    return this.#topology.endpointsFor(client);
  }

  /** Returns why this rig lacks a capability, or undefined if it has it. */
  lacks(need: Need): string | undefined {
    switch (need) {
      case 'loopback':
        return this.tier === 'loopback' ? undefined : 'needs the loopback tier';
      case 'netns':
        return this.tier === 'netns' ? undefined : 'needs the netns tier';
      case 'fsync':
        return this.#hasFsync ? undefined : 'needs members with fsync';
      case 'three members':
        return this.members === 3 ? undefined : 'needs three members';
      case 'etcd':
      case 'strace':
      case 'gcc':
      case 'freezer':
      case 'cpu quota':
        return lacks(need);
    }
  }

  /** Starts a Node program in a slot. The slot's previous process must have exited. */
  async launch(
    client: number,
    program: string,
    args: readonly string[] = [],
    options: LaunchOptions = {},
  ): Promise<Subprocess> {
    if (client >= this.clients) throw new RangeError(`there is no slot ${client}`);
    if (this.client(client)) throw new Error(`a client already runs in slot ${client}`);
    const subprocess = await Subprocess.start(this.#topology.enter(client), program, args, options);
    this.#subprocess.set(client, subprocess);
    return subprocess;
  }

  /** Returns the process in a slot, if it is running. */
  client(client: number): Subprocess | undefined {
    const subprocess = this.#subprocess.get(client);
    return subprocess?.isRunning === true ? subprocess : undefined;
  }

  /**
   * Returns the leader according to the responding member with the highest term. Members with a lower term
   * may still consider themselves the leader.
   *
   * @returns undefined if no responding member knows of a leader
   */
  async leader(): Promise<number | undefined> {
    const known = (await this.#statuses())
      .filter(({ leader }) => leader !== '0')
      .sort((a, b) => b.term - a.term);
    const index = this.#ids.indexOf(known[0]?.leader ?? '');
    return index < 0 ? undefined : index;
  }

  /**
   * Returns the highest Raft term among the members, or 0 if none responds. Each election starts a new term.
   */
  async term(): Promise<number> {
    return Math.max(0, ...(await this.#statuses()).map(({ term }) => term));
  }

  async freezeMember(member: number): Promise<Undo> {
    return this.#trackUndo(await freeze(this.#pidOf(member)));
  }

  async freezeClient(client: number): Promise<Undo> {
    const subprocess = this.client(client);
    if (!subprocess) throw new Error(`no client runs in slot ${client}`);
    return this.#trackUndo(await freeze(subprocess.pid));
  }

  /** @param percent the limit, as a percentage of one core */
  async limitCpu(member: number, percent: number): Promise<Undo> {
    return this.#trackUndo(await limitCpu(this.#pidOf(member), percent));
  }

  /** Delays every disk write of a member by `delayMs`. */
  async slowDisk(member: number, delayMs: number): Promise<Undo> {
    const disk = await SlowDisk.slow(this.#pidOf(member), delayMs);
    return this.#trackUndo(() => disk[Symbol.asyncDispose]());
  }

  /**
   * Delays a member's next WAL write by `delayMs`. The stall ends on its own (see `SlowDisk.over`) or on
   * disposal.
   */
  async stallDisk(member: number, delayMs: number): Promise<SlowDisk> {
    const disk = await SlowDisk.stall(this.#pidOf(member), delayMs, this.cluster.directory(member));
    this.#trackUndo(() => disk[Symbol.asyncDispose]());
    return disk;
  }

  /**
   * Undoes the rig's faults in reverse order, including network faults. It does not restart killed members.
   */
  async heal(): Promise<void> {
    const undone = [...this.#undone].reverse();
    await disposeAll([
      ...undone.map((undo) => ({ [Symbol.asyncDispose]: undo })),
      { [Symbol.asyncDispose]: () => this.links.heal() },
    ]);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await disposeAll([
      { [Symbol.asyncDispose]: () => this.heal() },
      ...this.#subprocess.values(),
      this.#topology,
    ]);
  }

  /**
   * Collects the members' statuses. Waits only 500 ms, because a member may be paused. If none responds in
   * that time, as can happen on a busy machine, it waits longer for the first response.
   */
  async #statuses(): Promise<MemberStatus[]> {
    const responses = await Promise.allSettled(
      this.endpoints.map((each) => statusByGateway(each, 500, this.#rootPassword)),
    );
    const statuses = responses.flatMap((each) => (each.status === 'fulfilled' ? [each.value] : []));
    if (statuses.length > 0) return statuses;
    return Promise.any(this.endpoints.map((each) => statusByGateway(each, 10_000, this.#rootPassword))).then(
      (status) => [status],
      () => [],
    );
  }

  #pidOf(member: number): number {
    const pid = this.cluster.pid(member);
    if (pid === undefined) throw new Error(`member ${member} is not running`);
    return pid;
  }

  #trackUndo(undo: Undo): Undo {
    const once: Undo = async () => {
      if (this.#undone.delete(once)) await undo();
    };
    this.#undone.add(once);
    return once;
  }
}
