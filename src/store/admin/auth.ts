import type { CallOptions } from '../request/caller.js';
import { type RangeLike, toRange } from '../model/operations.js';
import type { AdminCaller } from './admin-caller.js';
import type { Access, Done, Permission } from './admin-calls.js';

/** Exactly one of the two. */
export interface NewUserOptions extends CallOptions {
  readonly password?: string | undefined;
  /** Only a client certificate with this common name can log in as this user (`--client-cert-auth`). @default false */
  readonly noPassword?: boolean | undefined;
}

/**
 * Users, roles and whether they count, on an etcd. All of it needs the role `root` once authentication is enabled.
 *
 * A change ends like every mutation of the store: done, not done, or unknown (`OutcomeUnknownError`).
 *
 * @throws (every method, of `users` and `roles` too) UnsupportedError on the embedded engine, before anything else;
 * TypeError for bad arguments, before any I/O; AuthError; UnavailableError after `timeoutMs` (`dialTimeoutMs` if not
 * given); ClosedError
 */
export class Auth {
  readonly users: Users;
  readonly roles: Roles;
  readonly #caller: AdminCaller;

  constructor(caller: AdminCaller) {
    this.#caller = caller;
    this.users = new Users(caller);
    this.roles = new Roles(caller);
  }

  /**
   * From now on every request must come with a user, and roles say what it may touch. A client without a password is
   * locked out, this one too.
   *
   * @throws InvalidRequestError unless there is a user `root` with the role `root`
   */
  async enable(options?: CallOptions): Promise<Done> {
    return this.#caller.call('auth.enable', options, () => ({}));
  }

  /** From now on everybody may do everything again. Users and roles stay. */
  async disable(options?: CallOptions): Promise<Done> {
    return this.#caller.call('auth.disable', options, () => ({}));
  }

  /** `authRevision` grows with each change of users or roles. @throws UnsupportedError before etcd 3.5 */
  async status(
    options?: CallOptions,
  ): Promise<Done & { readonly enabled: boolean; readonly authRevision: bigint }> {
    return this.#caller.call('auth.status', options, () => ({}));
  }
}

/** Who may log in. Errors as for `Auth`, and NotFoundError for a user or role that does not exist. */
export class Users {
  readonly #caller: AdminCaller;

  constructor(caller: AdminCaller) {
    this.#caller = caller;
  }

  /** A new user, with no role yet. @throws AlreadyExistsError; TypeError unless given a password, or `noPassword` */
  async add(name: string, options: NewUserOptions): Promise<Done> {
    return this.#caller.call('auth.users.add', options, () => ({
      name: checkText(name, 'name'),
      password: passwordOf(options),
    }));
  }

  /**
   * From then on etcd refuses its requests; what it has open ends or is refused.
   *
   * @throws InvalidRequestError for `root` while authentication is enabled
   */
  async remove(name: string, options?: CallOptions): Promise<Done> {
    return this.#caller.call('auth.users.remove', options, () => ({ name: checkText(name, 'name') }));
  }

  /** The roles of a user. A user may ask for its own. */
  async get(name: string, options?: CallOptions): Promise<Done & { readonly roles: readonly string[] }> {
    return this.#caller.call('auth.users.get', options, () => ({ name: checkText(name, 'name') }));
  }

  async list(options?: CallOptions): Promise<Done & { readonly users: readonly string[] }> {
    return this.#caller.call('auth.users.list', options, () => ({}));
  }

  /** Clients that are logged in have to log in again. */
  async changePassword(name: string, password: string, options?: CallOptions): Promise<Done> {
    return this.#caller.call('auth.users.changePassword', options, () => ({
      name: checkText(name, 'name'),
      password: checkText(password, 'password'),
    }));
  }

  /** From now on the user may do what the role allows. Granting twice is no error. */
  async grantRole(name: string, role: string, options?: CallOptions): Promise<Done> {
    return this.#caller.call('auth.users.grantRole', options, () => userAndRole(name, role));
  }

  /** @throws NotFoundError also if the user does not have the role */
  async revokeRole(name: string, role: string, options?: CallOptions): Promise<Done> {
    return this.#caller.call('auth.users.revokeRole', options, () => userAndRole(name, role));
  }
}

/** What users may do. Errors as for `Auth`, and NotFoundError for a role that does not exist. */
export class Roles {
  readonly #caller: AdminCaller;

  constructor(caller: AdminCaller) {
    this.#caller = caller;
  }

  /** A new role, which allows nothing yet. @throws AlreadyExistsError */
  async add(name: string, options?: CallOptions): Promise<Done> {
    return this.#caller.call('auth.roles.add', options, () => ({ name: checkText(name, 'name') }));
  }

  /** Also takes it from all users. @throws InvalidRequestError for `root` while authentication is enabled */
  async remove(name: string, options?: CallOptions): Promise<Done> {
    return this.#caller.call('auth.roles.remove', options, () => ({ name: checkText(name, 'name') }));
  }

  /** What the role allows. A user may ask for the roles it has. The role `root` allows everything, whatever is listed. */
  async get(
    name: string,
    options?: CallOptions,
  ): Promise<Done & { readonly permissions: readonly Permission[] }> {
    return this.#caller.call('auth.roles.get', options, () => ({ name: checkText(name, 'name') }));
  }

  async list(options?: CallOptions): Promise<Done & { readonly roles: readonly string[] }> {
    return this.#caller.call('auth.roles.list', options, () => ({}));
  }

  /**
   * Allows `access` to a key, or to what `prefix`, `range` or `fromKey` return: `prefix('orders/')` for a namespace
   * `orders`. Another access for the same range takes the place of the one before.
   */
  async grantPermission(
    name: string,
    target: RangeLike,
    access: Access,
    options?: CallOptions,
  ): Promise<Done> {
    return this.#caller.call('auth.roles.grantPermission', options, () => ({
      name: checkText(name, 'name'),
      permission: { access: checkAccess(access), range: toRange(target) },
    }));
  }

  /** Takes back what was granted for exactly this range. @throws NotFoundError also if nothing was */
  async revokePermission(name: string, target: RangeLike, options?: CallOptions): Promise<Done> {
    return this.#caller.call('auth.roles.revokePermission', options, () => ({
      name: checkText(name, 'name'),
      range: toRange(target),
    }));
  }
}

function userAndRole(name: string, role: string): { name: string; role: string } {
  return { name: checkText(name, 'name'), role: checkText(role, 'role') };
}

/** A forgotten password is an error: it must not make a user without one. */
function passwordOf(options: NewUserOptions | undefined): string | undefined {
  const { password, noPassword = false } = options ?? {};
  if ((password !== undefined) === noPassword)
    throw new TypeError('auth.users.add needs a password, or noPassword: true');
  return noPassword ? undefined : checkText(password ?? '', 'password');
}

function checkAccess(access: Access): Access {
  // etcd would silently take one that it does not know for "read".
  if (!['read', 'write', 'readwrite'].includes(access))
    throw new TypeError(`access must be read, write or readwrite, not ${JSON.stringify(access)}`);
  return access;
}

/** The name of a user or role, or a password. @throws TypeError */
function checkText(text: string, what: string): string {
  if (typeof text !== 'string') throw new TypeError(`${what} must be a string`);
  if (text === '') throw new TypeError(`${what} must not be empty`);
  // A lone surrogate would silently become U+FFFD.
  if (!text.isWellFormed()) throw new TypeError(`${what} contains a lone surrogate`);
  return text;
}
