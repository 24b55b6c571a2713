import { whenAborted } from '../../base/cancellation.js';
import { type Conclave, type Hold, isConclaveError, type TicketInfo, type WaitOptions } from '../../index.js';
import { runChild } from './child.js';
import type { Context } from '../command.js';
import { exitStatus, Failure, oneLine } from '../failure.js';
import type { OptionValues, ValueOption } from '../args/option.js';
import { parseDuration, unexpected } from '../args/option-values.js';
import { formatHolder, warn } from '../io/printing.js';
import { onReleaseRequest } from './release-request.js';

/** The options of every command that runs a child command under a hold. */
export const holdOptions: {
  readonly ttl: ValueOption<number> & { readonly default: string };
  readonly timeout: ValueOption<number>;
  readonly try: { readonly description: string; readonly excludes: readonly string[] };
} = {
  ttl: {
    value: 'DURATION',
    description:
      'session TTL, after which etcd releases the holds of a crashed process; whole seconds, at least 2s',
    parse: parseSessionTtl,
    default: '15s',
  },
  timeout: {
    value: 'DURATION',
    description: 'maximum time to wait, plus up to 5s to connect (default: no limit)',
    parse: parseDuration,
  },
  try: { description: 'fail immediately instead of waiting', excludes: ['timeout'] },
};

/** Help text for every command that runs a child command under a hold. */
export const childHelp = `Without CMD, conclave prints the key and the fencing token, and keeps the hold until SIGINT or SIGTERM.

CMD receives the key in CONCLAVE_KEY and the fencing token in CONCLAVE_FENCING_TOKEN. Signals sent to conclave are
forwarded to CMD. On a release request ("conclave release"), CMD receives SIGTERM and has no deadline to exit. If the
hold is lost, CMD receives SIGTERM, then SIGKILL before another process can take over. If one may have taken over
already, SIGKILL is sent immediately. A paused process may still write after that point. Without a terminal, the child
processes of CMD are terminated with it.`;

/** Fencing help for resources that have one holder at a time. */
export const tokenHelp = `Only the system that CMD writes to can reject stale writes. It should store the highest fencing token it has seen and
reject lower ones.`;

/** Fencing help for resources that can have several holders. */
export const sharedTokenHelp = `Several tokens are valid at the same time, so comparing them does not detect stale writes. To fence a write to etcd,
require that the create revision of CONCLAVE_KEY equals CONCLAVE_FENCING_TOKEN.`;

/**
 * The resource to acquire. This captures everything that differs between the commands that hold something.
 */
export interface Resource {
  /** The name as the user typed it. */
  readonly name: string;
  /** The noun for the held resource, for messages. */
  readonly noun: 'lock' | 'permit' | 'leadership';
  /**
   * Acquires the resource. With `timeoutMs: 0`, rejects with `WaitTimeoutError` unless the resource is free.
   */
  readonly acquire: (options: WaitOptions) => Promise<Hold>;
  /** Returns the current holders. */
  readonly holders: () => Promise<readonly TicketInfo[]>;
  /** Checks whether a lock delay keeps the resource unavailable. @default it has no lock delay */
  readonly isDelayed?: () => Promise<boolean>;
}

export interface HoldArguments {
  readonly options: OptionValues<typeof holdOptions>;
  /** The command to run, or an empty array to hold the resource until a signal arrives. */
  readonly child: readonly string[];
}

/** The parts of the definition, besides `holdOptions`, that all commands that hold something share. */
export const holding: {
  readonly child: 'optional';
  readonly holdsLease: true;
  readonly statuses: Readonly<Record<string, string>>;
  readonly sessionTtlMs: (request: HoldArguments) => number;
} = {
  child: 'optional',
  holdsLease: true,
  statuses: {
    75: 'timed out before acquiring',
    76: 'the hold was lost while CMD was running',
    126: 'CMD cannot be executed',
    127: 'CMD not found',
    other: 'the exit status of CMD, or 128 + N if signal N terminated it',
  },
  sessionTtlMs: ({ options }) => options.ttl,
};

/** @throws Failure unless the duration is a whole number of seconds, at least 2 */
function parseSessionTtl(text: string, option: string): number {
  const ttlMs = parseDuration(text, option);
  if (ttlMs >= 2_000 && ttlMs % 1_000 === 0) return ttlMs;
  throw unexpected(option, 'a whole number of seconds, at least 2s', text);
}

/**
 * Acquires a resource, holds it while the child command runs, and releases it. Without a child command, holds
 * it until a signal or a release request arrives.
 *
 * @returns the exit status of the child command, or 0 if there is none
 */
export async function runHolding(
  resource: Resource,
  { options: { ttl, timeout = Infinity, try: isTry }, child }: HoldArguments,
  { conclave, signals, print }: Context & { readonly conclave: Conclave },
): Promise<number> {
  const wait = { timeoutMs: isTry ? 0 : timeout, signal: signals.interruption() };
  await using hold = await acquire(resource, wait);
  const run = async (): Promise<number> => {
    if (child.length > 0) return runChild(hold, { command: child, noun: resource.noun, signals, ttlMs: ttl });
    print(hold, `key    ${hold.key}`, `token  ${hold.fencingToken}`);
    await new Promise<void>((resolve, reject) => {
      signals.onStop(() => resolve());
      onReleaseRequest(hold, 'releasing', resolve);
      whenAborted(hold.signal, () => reject(hold.signal.reason));
      hold.assertHeld();
    });
    return exitStatus.ok;
  };
  const status = await run().finally(() => signals.exitOnNextSignal());
  // With an outdated password, the release would retry, and keep the lease alive, indefinitely.
  const giveUp = setTimeout(() => {
    warn(
      `could not release ${hold.key} within the session TTL, so it is left to expire. Check the credentials`,
    );
    void conclave.close({ drainTimeoutMs: 0 });
  }, ttl);
  await hold.release().finally(() => clearTimeout(giveUp)); // a loss takes precedence over the command's status
  return status;
}

async function acquire(resource: Resource, wait: WaitOptions): Promise<Hold> {
  try {
    return await resource.acquire(wait);
  } catch (error) {
    const cause = { cause: error };
    if (wait.timeoutMs === 0 && isConclaveError(error, 'WAIT_TIMEOUT'))
      throw new Failure(exitStatus.notAcquired, await describeHolders(resource), cause);
    if (isConclaveError(error, 'CONFLICT'))
      throw new Failure(
        exitStatus.notAcquired,
        `not acquired: ${oneLine(error)}. Run the command again`,
        cause,
      );
    throw error;
  }
}

async function describeHolders({ name, holders, isDelayed }: Resource): Promise<string> {
  if (await isDelayed?.())
    return `${JSON.stringify(name)} is in its lock delay, because the previous holder did not release it`;
  const [first, ...others] = await holders();
  if (!first) return `${JSON.stringify(name)} was not free, but has no holder now. Run the command again`;
  const who = ` by ${formatHolder(first.holder, first.owner)}${first.since ? ` since ${first.since}` : ''}`;
  const until = first.reservedUntil === undefined ? '' : ` until at least ${first.reservedUntil}`;
  const more = others.length > 0 ? ` and ${others.length} more` : '';
  return `${JSON.stringify(name)} is held${who}${until}${more}`;
}
