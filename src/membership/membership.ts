import { setMaxListeners } from 'node:events';
import { ClosedError, isConclaveError } from '../base/errors.js';
import { PublicAbortController } from '../base/outside-callbacks.js';
import type { InputOf, StandardSchema } from '../base/schema.js';
import { Wait, type WaitOptions } from '../base/wait.js';
import { whenAborted } from '../base/when-aborted.js';
import type { ClientContext } from '../hold/client-context.js';
import { wheneverHeld } from '../hold/whenever-held.js';
import type { MemberTicketValue, ValueChange } from './member-ticket-value.js';
import type { Registration } from './registration.js';
import type { Values } from './values.js';

export interface MembershipParts {
  readonly connection: ClientContext;
  readonly id: string;
  /** The name used in messages. */
  readonly title: string;
  readonly values: Values;
  readonly ticketValue: MemberTicketValue;
  readonly acquire: (wait: WaitOptions) => Promise<Registration>;
}

/**
 * A membership in a group, from `join` to `leave`. The member is registered under the session, and
 * re-registers if the session is lost or another client deletes the registration. The membership ends on
 * `leave` or when the Conclave closes.
 */
export class Membership<T = StandardSchema<string>> implements AsyncDisposable {
  readonly id: string;
  /**
   * Aborts when the membership ends for a reason other than `leave`: the Conclave is closing (`ClosedError`),
   * a permission was revoked (`AuthError`), or the only session of a `SessionConclave` was lost. It does not
   * abort for a loss after which the member re-registers.
   */
  readonly signal: AbortSignal;
  readonly #parts: MembershipParts;
  readonly #controller = new PublicAbortController();
  readonly #leaving = new AbortController();
  readonly #lifecycle: Promise<void>;
  #registration: Registration | undefined;
  /** Resolves at the next registration. */
  #next: {
    readonly registered: Promise<Registration>;
    readonly resolveNext: (registration: Registration) => void;
  };

  /**
   * @internal
   * @param first the initial registration
   */
  constructor(parts: MembershipParts, first: Registration) {
    this.#parts = parts;
    this.id = parts.id;
    this.signal = this.#controller.signal;
    setMaxListeners(0, this.signal, this.#leaving.signal); // every waiting call adds a listener, so many listeners are not a leak
    this.#next = deferred();
    this.#registration = first;
    this.#lifecycle = this.#keepRegistered(first);
    this.#lifecycle.catch((error: unknown) => this.#controller.abort(error));
  }

  /**
   * Returns whether other processes currently see this member. The check is local and conservative, like
   * `hold.isHeld()`.
   */
  isRegistered(): boolean {
    return this.#registration?.isHeld() ?? false;
  }

  /**
   * The fencing token of the current registration, or undefined while the member is not registered. It is
   * greater than every earlier token for this id.
   */
  get fencingToken(): bigint | undefined {
    return this.isRegistered() ? this.#registration?.fencingToken : undefined;
  }

  /**
   * Updates the member's value. Costs one round trip and does not change the fencing token. Resolves when
   * etcd has stored this value or a later one. If the member is not registered, waits until it has
   * re-registered.
   *
   * @throws InvalidValueError, TypeError before any request is sent; ClosedError after `leave`; the error
   *   that ended the membership
   * @throws WaitTimeoutError or the signal's reason. If the schema has already accepted the value, it is
   *   still written, no later than the next registration
   */
  async update(value: InputOf<T>, options: WaitOptions = {}): Promise<void> {
    const { connection, title, values, ticketValue } = this.#parts;
    const wait = Wait.start(connection.runtime, options, `${title}: update`);
    wait.abortOn(this.signal);
    wait.abortOn(this.#leaving.signal);
    const change = ticketValue.startChange();
    try {
      const text = await wait.race(values.write(value, `the value of ${title}`));
      wait.signal.throwIfAborted();
      ticketValue.change(change, text);
      await wait.race(this.#write(change, wait.signal));
    } finally {
      wait.end();
    }
  }

  /**
   * Removes the member from the group. Idempotent.
   *
   * @throws AuthError if a permission was revoked. The member is then removed when its session ends
   */
  async leave(): Promise<void> {
    if (this.signal.aborted) return;
    this.#leaving.abort(new ClosedError(`${this.#parts.title} has left`));
    await this.#lifecycle;
  }

  /** Leaves like `leave`, but never rejects. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.leave().catch(() => {});
  }

  /** Aborts when the membership ends for any reason, including `leave`. */
  get ending(): AbortSignal {
    return AbortSignal.any([this.signal, this.#leaving.signal]);
  }

  async #keepRegistered(first: Registration): Promise<void> {
    const { connection, title, acquire } = this.#parts;
    let initialRegistration: Registration | undefined = first;
    await wheneverHeld(
      connection,
      {
        title,
        acquire: async (signal) => {
          const registration = initialRegistration ?? (await acquire({ signal }));
          initialRegistration = undefined;
          return registration;
        },
        work: async (registration: Registration) => this.#untilEnded(registration),
      },
      { signal: this.#leaving.signal, drainTimeoutMs: Infinity },
    );
  }

  /** Resolves when the registration ends. */
  async #untilEnded(registration: Registration): Promise<void> {
    const { signal } = registration;
    this.#registration = registration;
    this.#next.resolveNext(registration);
    this.#next = deferred();
    await new Promise<void>((resolve) => void whenAborted(signal, resolve));
    this.#registration = undefined;
  }

  /**
   * Resolves when etcd has stored this update or a later one. If the registration is lost in the meantime,
   * waits for the next one.
   */
  async #write(change: ValueChange, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      const registration = this.#registration ?? (await this.#next.registered);
      try {
        await registration.write(change);
        return;
      } catch (error) {
        if (!isConclaveError(error, 'HOLD_LOST')) throw error;
        if (this.#registration === registration) this.#registration = undefined;
      }
    }
  }
}

function deferred(): {
  readonly registered: Promise<Registration>;
  readonly resolveNext: (registration: Registration) => void;
} {
  let resolveNext: (registration: Registration) => void = () => {};
  const registered = new Promise<Registration>((resolve) => (resolveNext = resolve));
  return { registered, resolveNext };
}
