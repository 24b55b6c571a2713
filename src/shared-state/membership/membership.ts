import type { CallMonitor } from '../../base/call-failures.js';
import { PublicAbortController } from '../../base/callback-context.js';
import { allowManyListeners, untilAborted } from '../../base/cancellation.js';
import { ClosedError, isConclaveError } from '../../base/errors.js';
import type { InputOf, StandardSchema } from '../../base/schema.js';
import { Wait, type WaitOptions } from '../../base/wait.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { runMonitored } from '../../core/context/long-running.js';
import { wheneverHeld } from '../../core/hold/whenever-held.js';
import type { MemberValue } from './member-value.js';
import type { Registration } from './registration.js';
import type { MemberCodec } from './values.js';

export interface MembershipParts {
  readonly client: ClientContext;
  readonly id: string;
  /** The name used in messages. */
  readonly title: string;
  readonly values: MemberCodec;
  readonly memberValue: MemberValue;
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

  /**
   * @internal
   * @param first the initial registration
   */
  constructor(parts: MembershipParts, first: Registration) {
    this.#parts = parts;
    this.id = parts.id;
    this.signal = this.#controller.signal;
    allowManyListeners(this.signal, this.#leaving.signal); // every waiting call adds a listener, so many listeners are not a leak
    this.#registration = first;
    this.#lifecycle = runMonitored(parts.client, parts, (monitor) => this.#keepRegistered(first, monitor));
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
   * @throws InvalidValueError, TypeError, RangeError before any request is sent; ClosedError after `leave`;
   *   the error that ended the membership
   * @throws InvalidRequestError, AuthError, ResourceExhaustedError if etcd rejects the write. The value is
   *   discarded, although etcd may have stored the one write that exceeded its quota
   * @throws WaitTimeoutError or the signal's reason. If the schema has already accepted the value, it is
   *   still written, no later than the next registration
   */
  async update(value: InputOf<T>, options: WaitOptions = {}): Promise<void> {
    const { client, title, values, memberValue } = this.#parts;
    using wait = Wait.start(client.runtime, options, `${title}: update`);
    wait.abortOn(this.signal);
    wait.abortOn(this.#leaving.signal);
    const sequence = memberValue.nextSequence();
    const text = await wait.race(values.write(value, `the value of ${title}`));
    wait.signal.throwIfAborted();
    await wait.race(memberValue.update({ sequence, text }, wait.ended));
  }

  /**
   * Removes the member from the group. Idempotent.
   *
   * @throws AuthError if a permission was revoked. The member is then removed when its session ends
   */
  async leave(): Promise<void> {
    // A client that is closing keeps the member registered while it waits for callbacks.
    if (this.signal.aborted && this.signal.reason !== this.#parts.client.closing.reason) return;
    this.#leaving.abort(new ClosedError(`${this.#parts.title} has left`));
    await this.#lifecycle.catch((error: unknown) => {
      // A Conclave that is closing removes the member too.
      if (!isConclaveError(error, 'CLOSED')) throw error;
    });
  }

  /** Leaves like `leave`, but never rejects. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.leave().catch(() => {});
  }

  /** Aborts when the membership ends for any reason, including `leave`. */
  get ending(): AbortSignal {
    return AbortSignal.any([this.signal, this.#leaving.signal]);
  }

  async #keepRegistered(first: Registration, monitor: CallMonitor): Promise<void> {
    const { client, title } = this.#parts;
    let initialRegistration: Registration | undefined = first;
    await wheneverHeld(
      client,
      {
        title,
        monitor,
        acquire: async (signal) => {
          const registration = initialRegistration ?? (await this.#register(signal));
          initialRegistration = undefined;
          return registration;
        },
        work: async (registration: Registration) => this.#untilEnded(registration),
        awaitsCallback: true,
        // Running work may depend on the membership, for example through its shards.
        outlastsDrain: true,
      },
      { signal: this.#leaving.signal },
    );
  }

  /** Registers with the latest value that etcd accepts. */
  async #register(signal: AbortSignal): Promise<Registration> {
    const { acquire, memberValue } = this.#parts;
    while (true) {
      try {
        return await acquire({ signal });
      } catch (error) {
        const { offered } = memberValue;
        if (!offered || !isConclaveError(error, 'INVALID_REQUEST')) throw error;
        memberValue.discard(offered, error);
      }
    }
  }

  /** Resolves when the registration ends. */
  async #untilEnded(registration: Registration): Promise<void> {
    this.#registration = registration;
    await registration.writeUpdates();
    const { closing, tasks } = this.#parts.client;
    if (closing.aborted && !this.#leaving.signal.aborted) {
      // Running callbacks may rely on the member's id, so it stays registered while `close` waits for them.
      this.#controller.abort(closing.reason);
      await Promise.race([tasks.waitEnded, this.#leaving.signal].map(untilAborted));
    }
    this.#registration = undefined;
  }
}
