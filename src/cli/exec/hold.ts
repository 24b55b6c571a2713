import { type Hold, isConclaveError, type TicketInfo, type WaitOptions } from '../../index.js';
import { runChild } from './child.js';
import type { Context } from '../command.js';
import { exitStatus, Failure, oneLine } from '../failure.js';
import type { OptionValues, ValueOption } from '../args/option.js';
import { parseDuration, parseTimeout, unexpected } from '../args/option-values.js';
import { describeHolder } from '../io/printing.js';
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
      'after a crash, etcd frees what was held when this time has passed; whole seconds, 2s or more',
    parse: parseSessionTtl,
    default: '15s',
  },
  timeout: {
    value: 'DURATION',
    description: 'how long to wait in line; by default as long as it takes. Connecting may take 5s more',
    parse: parseTimeout,
  },
  try: { description: 'do not wait: take it if it is free', excludes: ['timeout'] },
};

/** Help text for every command that runs a child command under a hold. */
export const childHelp = `Without CMD, conclave prints the key and the fencing token, and holds on until SIGINT or SIGTERM.

CMD finds the key in CONCLAVE_KEY and the fencing token in CONCLAVE_FENCING_TOKEN. It gets the signals that are sent
to conclave. When somebody asks for what is held (conclave release), it gets SIGTERM and may take its time. When what
is held is lost, it gets SIGTERM, and SIGKILL as soon as somebody else may hold it. If it was paused, it may still
write after that. Without a terminal, what CMD has started is ended together with it.`;

/** Fencing help for resources that have one holder at a time. */
export const tokenHelp = `Only the place that CMD writes to can refuse late writes: let it keep the highest token it has seen, and refuse
smaller ones.`;

/** Fencing help for resources that can have several holders. */
export const sharedTokenHelp = `Several tokens are valid at a time, so they do not tell a late write. In etcd, write under the condition that the
create revision of CONCLAVE_KEY is CONCLAVE_FENCING_TOKEN.`;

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
}

export interface HoldArguments {
  readonly options: OptionValues<typeof holdOptions>;
  /** The command to run, or an empty array to hold the resource until a signal arrives. */
  readonly child: readonly string[];
}

/** The parts of the definition, besides `holdOptions`, that all commands that hold something share. */
export const holding: {
  readonly child: 'optional';
  readonly statuses: Readonly<Record<string, string>>;
  readonly sessionTtlMs: (request: HoldArguments) => number;
} = {
  child: 'optional',
  statuses: {
    75: 'not acquired in time',
    76: 'lost while CMD was running',
    126: 'CMD cannot be executed',
    127: 'CMD is not found',
    other: 'that of CMD; 128 + N if signal N has ended it',
  },
  sessionTtlMs: ({ options }) => options.ttl,
};

/** @throws Failure unless the duration is a whole number of seconds, at least 2 */
function parseSessionTtl(text: string, option: string): number {
  const ttlMs = parseDuration(text, option);
  if (ttlMs >= 2_000 && ttlMs % 1_000 === 0) return ttlMs;
  throw unexpected(option, 'whole seconds, 2s or more', text);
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
  { signals, print }: Context,
): Promise<number> {
  const wait = { timeoutMs: isTry ? 0 : timeout, signal: signals.interruption() };
  await using hold = await acquire(resource, wait);
  const run = async (): Promise<number> => {
    if (child.length > 0) return runChild(hold, { command: child, noun: resource.noun, signals, ttlMs: ttl });
    print(hold, `key    ${hold.key}`, `token  ${hold.fencingToken}`);
    await new Promise<void>((resolve, reject) => {
      signals.handTo(() => resolve());
      onReleaseRequest(hold, 'giving it back', resolve);
      hold.signal.addEventListener('abort', () => reject(hold.signal.reason), { once: true });
      hold.assertHeld();
    });
    return exitStatus.ok;
  };
  const status = await run().finally(() => signals.exitAtOnce());
  await hold.release(); // throws if the hold was lost, which takes precedence over the command's status
  return status;
}

async function acquire(resource: Resource, wait: WaitOptions): Promise<Hold> {
  try {
    return await resource.acquire(wait);
  } catch (error) {
    const cause = { cause: error };
    if (wait.timeoutMs === 0 && isConclaveError(error, 'WAIT_TIMEOUT'))
      throw new Failure(exitStatus.notAcquired, await whyTaken(resource), cause);
    if (isConclaveError(error, 'CONFLICT'))
      throw new Failure(exitStatus.notAcquired, `not acquired: ${oneLine(error)}. Run it again`, cause);
    throw error;
  }
}

async function whyTaken({ name, holders }: Resource): Promise<string> {
  const [first, ...others] = await holders();
  // The holder may have released the resource in the meantime.
  const who = first ? ` by ${describeHolder(first.holder)}${first.since ? ` since ${first.since}` : ''}` : '';
  const more = others.length > 0 ? `, and by ${others.length} more` : '';
  return `${JSON.stringify(name)} is taken${who}${more}`;
}
