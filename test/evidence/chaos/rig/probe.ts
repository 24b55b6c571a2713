import { setTimeout as delay } from 'node:timers/promises';

import { asset } from './assets.js';
import type { Launched } from './launched.js';
import type { Rig } from './rig.js';

export type Answer = 'answered' | 'silence' | 'cut';

interface Packet {
  /** Identifies the call of `send`. */
  readonly batch: string;
  readonly lateMs: number;
}

interface Told {
  readonly id?: number;
  readonly answer?: unknown;
  readonly packet?: Packet;
  readonly beat?: number;
}

/** A client that observes the effect of a fault. See probe-process.js. */
export class Probe {
  readonly launched: Launched;
  /** The packets received so far. */
  readonly packets: Packet[] = [];
  readonly #rig: Rig;
  readonly #place: number;
  readonly #waiting = new Map<number, (answer: unknown) => void>();
  #beatAt = 0;
  #lastId = 0;

  private constructor(rig: Rig, place: number, launched: Launched) {
    this.#rig = rig;
    this.#place = place;
    this.launched = launched;
    launched.process.on('message', ({ id, answer, packet, beat }: Told) => {
      if (packet) this.packets.push(packet);
      if (beat !== undefined) this.#beatAt = beat;
      if (id !== undefined) this.#waiting.get(id)?.(answer);
    });
  }

  /** Starts the process, and resolves on its first heartbeat. */
  static async start(rig: Rig, place: number): Promise<Probe> {
    const port = rig.tier === 'netns' ? '9000' : '0';
    const stdio = ['ignore', 'inherit', 'inherit', 'ipc'] as const;
    const launched = await rig.launch(place, asset('probe-process.js'), [port], { stdio: [...stdio] });
    const probe = new Probe(rig, place, launched);
    while (!(await probe.isBeating())) if (!launched.isRunning) throw new Error('the probe has ended');
    return probe;
  }

  /**
   * Sends a serializable read or a put to a member. The default timeout is meant for cases that expect no
   * response.
   */
  ask(member: number, { timeoutMs = 500, put }: { timeoutMs?: number; put?: string } = {}): Promise<Answer> {
    const endpoint = this.#rig.endpointsFor(this.#place)[member];
    return this.#call({ endpoint, timeoutMs, put }) as Promise<Answer>;
  }

  /** Sends a read to every member. */
  askAll(): Promise<Answer[]> {
    return Promise.all(this.#rig.endpointsFor(this.#place).map((_, member) => this.ask(member)));
  }

  /**
   * Sends one packet per millisecond. Requires the netns tier.
   *
   * @returns a function that lists the delays of the packets that have arrived
   */
  async send(to: Probe, count: number): Promise<() => number[]> {
    const batch = `${this.#place}/${this.#lastId}`;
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
    return `10.0.0.${this.#rig.members + this.#place + 1}`;
  }

  #call(ask: object): Promise<unknown> {
    const id = ++this.#lastId;
    return new Promise((resolve) => {
      this.#waiting.set(id, resolve);
      this.launched.process.send({ id, ask });
    });
  }
}
