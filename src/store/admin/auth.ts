import type { CallOptions } from '../request/caller.js';
import { type RangeLike, toRange } from '../model/operations.js';
import type { AdminCaller } from './admin-caller.js';
import type { Access, AdminResult, Permission } from './admin-calls.js';

/** Options for creating a user. Specify exactly one of `password` and `noPassword`. */
export interface NewUserOptions extends CallOptions {
  readonly password?: string | undefined;
  /**
   * Creates a user that can authenticate only with a client certificate whose common name is the user name
   * (`--client-cert-auth`).
   *
   * @default false
   */
  readonly noPassword?: boolean | undefined;
}

/**
 * Manages authentication, users and roles on an etcd cluster. Once authentication is enabled, these calls
 * require the `root` role.
 *
 * Like any write, a change is applied, is not applied, or has an unknown outcome (`OutcomeUnknownError`).
 *
 * @throws (every method, including those of `users` and `roles`) UnsupportedError on the in-memory engine,
 *   before any other check; TypeError for invalid arguments, before any I/O; AuthError; UnavailableError
 *   after `timeoutMs` (by default `dialTimeoutMs`); ClosedError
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
   * Enables authentication. Every request must then come from a user, whose roles determine what it may
   * access. Clients without credentials are locked out, including this one.
   *
   * @throws InvalidRequestError unless a user `root` with the role `root` exists
   */
  async enable(options?: CallOptions): Promise<AdminResult> {
    return this.#caller.call('auth.enable', options, () => ({}));
  }

  /** Disables authentication, which gives every client full access. Users and roles are kept. */
  async disable(options?: CallOptions): Promise<AdminResult> {
    return this.#caller.call('auth.disable', options, () => ({}));
  }

  /**
   * Returns whether authentication is enabled. `authRevision` increases with each change to users or roles.
   *
   * @throws UnsupportedError before etcd 3.5
   */
  async status(
    options?: CallOptions,
  ): Promise<AdminResult & { readonly enabled: boolean; readonly authRevision: bigint }> {
    return this.#caller.call('auth.status', options, () => ({}));
  }
}

/**
 * Manages etcd users. Methods throw the same errors as `Auth`, and NotFoundError if the user or role does not
 * exist.
 */
export class Users {
  readonly #caller: AdminCaller;

  constructor(caller: AdminCaller) {
    this.#caller = caller;
  }

  /**
   * Creates a user with no roles.
   *
   * @throws AlreadyExistsError; TypeError unless exactly one of `password` and `noPassword` is specified
   */
  async add(name: string, options: NewUserOptions): Promise<AdminResult> {
    return this.#caller.call('auth.users.add', options, () => ({
      name: checkText(name, 'name'),
      password: passwordOf(options),
    }));
  }

  /**
   * Deletes a user. etcd then rejects the user's requests, and the user's open streams are closed or
   * rejected.
   *
   * @throws InvalidRequestError for `root` while authentication is enabled
   */
  async remove(name: string, options?: CallOptions): Promise<AdminResult> {
    return this.#caller.call('auth.users.remove', options, () => ({ name: checkText(name, 'name') }));
  }

  /** Returns the roles of a user. Any user may query its own roles. */
  async get(
    name: string,
    options?: CallOptions,
  ): Promise<AdminResult & { readonly roles: readonly string[] }> {
    return this.#caller.call('auth.users.get', options, () => ({ name: checkText(name, 'name') }));
  }

  async list(options?: CallOptions): Promise<AdminResult & { readonly users: readonly string[] }> {
    return this.#caller.call('auth.users.list', options, () => ({}));
  }

  /** Changes the password of a user. Clients that are logged in have to authenticate again. */
  async changePassword(name: string, password: string, options?: CallOptions): Promise<AdminResult> {
    return this.#caller.call('auth.users.changePassword', options, () => ({
      name: checkText(name, 'name'),
      password: checkText(password, 'password'),
    }));
  }

  /** Grants a role to a user. Granting the same role twice is not an error. */
  async grantRole(name: string, role: string, options?: CallOptions): Promise<AdminResult> {
    return this.#caller.call('auth.users.grantRole', options, () => userAndRole(name, role));
  }

  /**
   * Revokes a role from a user.
   *
   * @throws NotFoundError if the user does not exist or does not have the role
   */
  async revokeRole(name: string, role: string, options?: CallOptions): Promise<AdminResult> {
    return this.#caller.call('auth.users.revokeRole', options, () => userAndRole(name, role));
  }
}

/**
 * Manages etcd roles and their permissions. Methods throw the same errors as `Auth`, and NotFoundError if the
 * role does not exist.
 */
export class Roles {
  readonly #caller: AdminCaller;

  constructor(caller: AdminCaller) {
    this.#caller = caller;
  }

  /**
   * Creates a role with no permissions.
   *
   * @throws AlreadyExistsError
   */
  async add(name: string, options?: CallOptions): Promise<AdminResult> {
    return this.#caller.call('auth.roles.add', options, () => ({ name: checkText(name, 'name') }));
  }

  /**
   * Deletes a role and revokes it from all users.
   *
   * @throws InvalidRequestError for `root` while authentication is enabled
   */
  async remove(name: string, options?: CallOptions): Promise<AdminResult> {
    return this.#caller.call('auth.roles.remove', options, () => ({ name: checkText(name, 'name') }));
  }

  /**
   * Returns the permissions of a role. Any user may query the roles that it has. The `root` role allows
   * everything, regardless of the listed permissions.
   */
  async get(
    name: string,
    options?: CallOptions,
  ): Promise<AdminResult & { readonly permissions: readonly Permission[] }> {
    return this.#caller.call('auth.roles.get', options, () => ({ name: checkText(name, 'name') }));
  }

  async list(options?: CallOptions): Promise<AdminResult & { readonly roles: readonly string[] }> {
    return this.#caller.call('auth.roles.list', options, () => ({}));
  }

  /**
   * Grants a role `access` to a key, or to a range from `prefix`, `range` or `fromKey`. For example, use
   * `prefix('orders/')` for the namespace `orders`. Replaces any existing permission for the same range.
   */
  async grantPermission(
    name: string,
    target: RangeLike,
    access: Access,
    options?: CallOptions,
  ): Promise<AdminResult> {
    return this.#caller.call('auth.roles.grantPermission', options, () => ({
      name: checkText(name, 'name'),
      permission: { access: checkAccess(access), range: toRange(target) },
    }));
  }

  /**
   * Revokes the permission for exactly this range.
   *
   * @throws NotFoundError if the role does not exist or has no permission for this range
   */
  async revokePermission(name: string, target: RangeLike, options?: CallOptions): Promise<AdminResult> {
    return this.#caller.call('auth.roles.revokePermission', options, () => ({
      name: checkText(name, 'name'),
      range: toRange(target),
    }));
  }
}

function userAndRole(name: string, role: string): { name: string; role: string } {
  return { name: checkText(name, 'name'), role: checkText(role, 'role') };
}

/** Requires an explicit choice, so that a forgotten password does not create a user without one. */
function passwordOf(options: NewUserOptions | undefined): string | undefined {
  const { password, noPassword = false } = options ?? {};
  if ((password !== undefined) === noPassword)
    throw new TypeError('auth.users.add requires either a password or noPassword: true');
  return noPassword ? undefined : checkText(password ?? '', 'password');
}

function checkAccess(access: Access): Access {
  // etcd would silently treat an unknown value as "read".
  if (!['read', 'write', 'readwrite'].includes(access))
    throw new TypeError(`access must be read, write or readwrite, got ${JSON.stringify(access)}`);
  return access;
}

/**
 * Validates a user name, role name or password.
 *
 * @throws TypeError
 */
function checkText(text: string, what: string): string {
  if (typeof text !== 'string') throw new TypeError(`${what} must be a string`);
  if (text === '') throw new TypeError(`${what} must not be empty`);
  // A lone surrogate would silently be encoded as U+FFFD.
  if (!text.isWellFormed()) throw new TypeError(`${what} contains a lone surrogate`);
  return text;
}
