import type { ChildProcess } from 'node:child_process';
import { constants } from 'node:os';
import { convertProcessSignalToExitCode } from 'node:util';
import { whenAborted } from '../../base/cancellation.js';
import { type Hold, ReleaseRequest, SessionLostError } from '../../index.js';
import { CommandProcesses, isExiting } from './command-processes.js';
import { onReleaseRequest } from './release-request.js';
import { exitStatus, Failure } from '../failure.js';
import { warn } from '../io/printing.js';
import { comesFromTerminal, type Signals } from '../signals.js';

export interface ChildOptions {
  /** The executable and its arguments. */
  readonly command: readonly string[];
  /** The signals of this process, to forward to the command. @default no signals are forwarded */
  readonly signals?: Signals;
  /**
   * The text to write to the command's stdin. It gets a final newline, without which a shell's `read` fails.
   *
   * @default stdin is inherited
   */
  readonly input?: string;
  /** Environment variables to set in addition to the key and the fencing token. */
  readonly env?: Readonly<Record<string, string>>;
  /** Sends SIGTERM to the command when aborted. @default never */
  readonly stop?: AbortSignal;
  /** The name of the held resource, for messages. */
  readonly noun: string;
  /** The session TTL. */
  readonly ttlMs: number;
}

/**
 * Runs a command under a hold. The command inherits stdout and stderr, and stdin unless `input` is set. If
 * the hold is lost, the command is stopped before etcd can grant the resource to another client, within the
 * accuracy of the clocks. If a release is requested, the command receives one SIGTERM and decides when to
 * exit.
 *
 * The command is killed if this process crashes or is killed. Without a terminal, its descendants are signaled,
 * awaited and killed with it.
 *
 * Not guaranteed: on a terminal, descendants receive no signals from this process. With or without a terminal,
 * the command keeps running while this process is stopped. Its writes must therefore be fenced with the token.
 *
 * @returns the exit status of the command
 * @throws Failure if the command cannot be started
 */
export async function runChild(
  hold: Hold & { readonly timeoutError?: Error | undefined },
  { command, signals, noun, ttlMs, input, env, stop: stopSignal }: ChildOptions,
): Promise<number> {
  if (isExiting) await new Promise(() => {}); // as after any crash, the hold expires
  hold.assertHeld();
  const [program = '', ...args] = command;
  using processes = new CommandProcesses(program, args, {
    stdio: [input === undefined ? 'inherit' : 'pipe', 'inherit', 'inherit'],
    env: {
      ...process.env,
      ...env,
      CONCLAVE_KEY: hold.key,
      CONCLAVE_FENCING_TOKEN: String(hold.fencingToken),
    },
  });
  const { child } = processes;
  child.stdin?.on('error', () => {}); // the command does not have to read its input
  if (input !== undefined) child.stdin?.end(input.endsWith('\n') ? input : `${input}\n`);
  signals?.forwardTo((name) => {
    if (!processes.isOnTerminal || !comesFromTerminal(name)) processes.kill(name);
  });
  let killer: NodeJS.Timeout | undefined;
  const listeners: (() => void)[] = [];
  const ended = hold.endSignal(); // already aborted if this process was paused past the TTL during the spawn
  const onLost = (): void => {
    const reason: unknown = (ended.aborted ? ended : hold.signal).reason;
    // A cancel also aborts a job's `signal`. That is not a loss, but a loss can follow.
    if (reason instanceof ReleaseRequest) {
      listeners.push(whenAborted(ended, onLost));
      return;
    }
    const graceMs = isKnownGone(reason) ? 0 : Math.max(ttlMs / 5, 500);
    if (wasForceReleased(reason)) processes.killAfterTakeover();
    else killer = stop(processes, graceMs);
    const how = graceMs > 0 ? `SIGTERM (then SIGKILL in ${graceMs} ms)` : 'SIGKILL';
    warn(`${hold.timeoutError?.message ?? `lost the ${noun}`}; sending ${how} to ${program}`);
  };
  listeners.push(whenAborted(hold.signal, onLost));
  if (stopSignal) listeners.push(whenAborted(stopSignal, () => processes.kill('SIGTERM')));
  listeners.push(onReleaseRequest(hold, `sending SIGTERM to ${program}`, () => processes.requestExit()));
  try {
    const status = await waitForExit(child, program);
    await processes.waitForDescendants();
    return status;
  } finally {
    for (const remove of listeners) remove();
    clearTimeout(killer);
  }
}

/** Describes a result of `runChild`. Except on Windows, 128 + N means signal N, as in a shell. */
export function describeExit(status: number): string {
  const signal = status - exitStatus.signalled;
  return process.platform !== 'win32' && Object.values(constants.signals).includes(signal)
    ? `the command was terminated by signal ${signal}`
    : `the command exited with status ${status}`;
}

/** Sends SIGTERM, then SIGKILL after `graceMs`. Sends SIGKILL immediately if `graceMs` is 0. */
function stop(processes: CommandProcesses, graceMs: number): NodeJS.Timeout | undefined {
  processes.kill(graceMs > 0 ? 'SIGTERM' : 'SIGKILL');
  return graceMs > 0 ? setTimeout(() => processes.kill('SIGKILL'), graceMs) : undefined;
}

/**
 * Returns whether another client may already hold the resource. This is false if the renewal deadline has
 * just passed without a response, because that deadline is one safety margin before the lease expires. After
 * a stall, the time since the deadline is unknown.
 */
function isKnownGone(reason: unknown): boolean {
  const cause = reason instanceof Error ? reason.cause : undefined;
  return !(cause instanceof SessionLostError && cause.reason === 'expired');
}

/** Returns whether the ticket was deleted while its session was still alive. */
function wasForceReleased(reason: unknown): boolean {
  return !(reason instanceof Error && reason.cause instanceof SessionLostError);
}

function waitForExit(child: ChildProcess, program: string): Promise<number> {
  return new Promise((resolve, reject) => {
    child.once('exit', (status, signal) => {
      resolve(signal === null ? (status ?? exitStatus.internal) : convertProcessSignalToExitCode(signal));
    });
    child.once('error', (error: NodeJS.ErrnoException) => {
      const isMissing = error.code === 'ENOENT';
      const status = isMissing ? exitStatus.notFound : exitStatus.notExecutable;
      const why = isMissing ? 'not found' : `cannot be executed (${error.code ?? error.message})`;
      reject(new Failure(status, `${program}: ${why}`, { cause: error }));
    });
  });
}
