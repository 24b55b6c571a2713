import type { Link, Node } from './node.js';

/** Undoes a fault. Idempotent. */
export type Undo = () => Promise<void>;

/** The degradation of a link. */
export interface Quality {
  /** @default 0 */
  readonly delayMs?: number;
  /** The maximum deviation from the delay, in either direction. Jitter reorders packets. @default 0 */
  readonly jitterMs?: number;
  /** The fraction of packets that are dropped. @default 0 */
  readonly loss?: number;
  /** The fraction of packets that are duplicated. @default 0 */
  readonly duplicates?: number;
}

/** Packet counters. */
export interface Counts {
  readonly forwarded: number;
  readonly dropped: number;
  readonly duplicated: number;
}

export type Impairment =
  | { readonly kind: 'cut'; readonly links: readonly Link[] }
  | { readonly kind: 'degraded'; readonly links: readonly Link[]; readonly quality: Quality }
  | { readonly kind: 'responses lost'; readonly links: readonly Link[]; readonly resetAfterMs: number }
  | { readonly kind: 'unplugged'; readonly node: Node };

/**
 * The network between members and clients. Impairments accumulate, and each can be undone independently. The
 * methods resolve when the change has taken effect.
 */
export abstract class Links implements AsyncDisposable {
  readonly #active = new Set<Impairment>();
  #changes: Promise<unknown> = Promise.resolve();

  /** Silently drops everything sent over these links. Connections stay open. */
  cut(links: readonly Link[]): Promise<Undo> {
    return this.#impose({ kind: 'cut', links });
  }

  degrade(links: readonly Link[], quality: Quality): Promise<Undo> {
    return this.#impose({ kind: 'degraded', links, quality });
  }

  /**
   * Drops the responses on these links (member to client), and resets the connection after a delay. Requests
   * still arrive and take effect. Requires a proxy between client and member.
   */
  loseResponses(links: readonly Link[], resetAfterMs: number): Promise<Undo> {
    return this.#impose({ kind: 'responses lost', links, resetAfterMs });
  }

  /** Takes a node's link down. Unlike a cut, this is detectable: the node loses its carrier. */
  unplug(node: Node): Promise<Undo> {
    return this.#impose({ kind: 'unplugged', node });
  }

  /** The packet counters of the most recent period in which links delayed or duplicated packets. */
  abstract readonly counts: Counts | undefined;

  /** Undoes all impairments. */
  heal(): Promise<void> {
    return this.#change(() => this.#active.clear());
  }

  /** Reconfigures the network so that exactly these impairments are active. Never called concurrently. */
  protected abstract apply(active: readonly Impairment[]): Promise<void>;

  abstract [Symbol.asyncDispose](): Promise<void>;

  async #impose(impairment: Impairment): Promise<Undo> {
    const undo = (): Promise<void> => this.#change(() => this.#active.delete(impairment));
    try {
      await this.#change(() => this.#active.add(impairment));
      return undo;
    } catch (error) {
      await undo();
      throw error;
    }
  }

  #change(change: () => unknown): Promise<void> {
    const done = this.#changes.then(() => {
      change();
      return this.apply([...this.#active]);
    });
    this.#changes = done.catch(() => {});
    return done;
  }
}
