import { join } from 'node:path';
import { setTimeout as delay } from 'node:timers/promises';

import type { Subprocess } from './subprocess.js';
import type { Rig } from './rig.js';

export type RequestResult = 'responded' | 'silence' | 'cut';

interface Packet {
  /** Identifies the call of `send`. */
  readonly batch: string;
  readonly lateMs: number;
}

interface ProbeMessage {
  readonly id?: number;
  readonly response?: unknown;
  readonly packet?: Packet;
  readonly beat?: number;
}

/** A client that observes the effect of a fault. See probe-process.js. */
export class Probe {
  readonly subprocess: Subprocess;
  /** The packets received so far. */
  readonly packets: Packet[] = [];
  readonly #rig: Rig;
  readonly #slot: number;
  readonly #waiting = new Map<number, (response: unknown) => void>();
  #beatAt = 0;
  #lastId = 0;

  private constructor(rig: Rig, slot: number, subprocess: Subprocess) {
    this.#rig = rig;
    this.#slot = slot;
    this.subprocess = subprocess;
    subprocess.process.on('message', ({ id, response, packet, beat }: ProbeMessage) => {
      if (packet) this.packets.push(packet);
      if (beat !== undefined) this.#beatAt = beat;
      if (id !== undefined) this.#waiting.get(id)?.(response);
    });
  }

  /** Starts the process, and resolves on its first heartbeat. */
  static async start(rig: Rig, slot: number): Promise<Probe> {
    const port = rig.tier === 'netns' ? '9000' : '0';
    const stdio = ['ignore', 'inherit', 'inherit', 'ipc'] as const;
    const subprocess = await rig.launch(slot, join(import.meta.dirname, 'probe-process.js'), [port], {
      stdio: [...stdio],
    });
    const probe = new Probe(rig, slot, subprocess);
    while (!(await probe.isBeating())) if (!subprocess.isRunning) throw new Error('the probe exited');
    return probe;
  }

  /**
   * Sends a serializable read or a put to a member. The default timeout is meant for cases that expect no
   * response.
   */
  request(
    member: number,
    { timeoutMs = 500, put }: { timeoutMs?: number; put?: string } = {},
  ): Promise<RequestResult> {
    const endpoint = this.#rig.endpointsFor(this.#slot)[member];
    return this.#call({ endpoint, timeoutMs, put }) as Promise<RequestResult>;
  }

  /** Sends a read to every member. */
  requestAll(): Promise<RequestResult[]> {
    return Promise.all(this.#rig.endpointsFor(this.#slot).map((_, member) => this.request(member)));
  }

  /**
   * Sends one packet per millisecond. Requires the netns tier.
   *
   * @returns a function that lists the delays of the packets that have arrived
   */
  async send(to: Probe, count: number): Promise<() => number[]> {
    const batch = `${this.#slot}/${this.#lastId}`;
    await this.#call({ to: to.#address, batch, count });
    return () => to.packets.filter((each) => each.batch === batch).map(({ lateMs }) => lateMs);
  }

  /** Whether the process sends a heartbeat within 100 ms. */
  async isBeating(): Promise<boolean> {
    const start = Number(process.hrtime.bigint() / 1_000n) / 1_000; // the probe's clock, because an older heartbeat may arrive late
    await delay(100);
    return this.#beatAt > start;
  }

  /** The probe's IP address. Members are numbered first, then clients; see `Namespaces`. */
  get #address(): string {
    return `10.0.0.${this.#rig.members + this.#slot + 1}`;
  }

  #call(request: object): Promise<unknown> {
    const id = ++this.#lastId;
    return new Promise((resolve) => {
      this.#waiting.set(id, resolve);
      this.subprocess.process.send({ id, request });
    });
  }
}
