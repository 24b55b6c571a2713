import type { ChildProcess } from 'node:child_process';
import { type Hold, SessionLostError } from '../../index.js';
import { CommandProcesses } from './command-processes.js';
import { onReleaseRequest } from './release-request.js';
import { exitStatus, Failure } from '../failure.js';
import { warn } from '../io/printing.js';
import { comesFromTerminal, type Signals, statusOfSignal } from '../signals.js';

export interface ChildOptions {
  /** A program and its arguments. */
  readonly command: readonly string[];
  /** Those that are sent to us, for the command to have. @default it gets none */
  readonly signals?: Signals;
  /** What it reads from stdin. @default what we read */
  readonly input?: string;
  /** Variables besides the key and the token. */
  readonly env?: Readonly<Record<string, string>>;
  /** SIGTERM when this aborts. @default never */
  readonly stop?: AbortSignal;
  /** What is held, for messages. */
  readonly noun: string;
  /** Of the session. */
  readonly ttlMs: number;
}

/**
 * Runs a command under a hold, with our stdout and stderr, and if not told otherwise with our stdin. When the hold
 * is lost it is stopped before, as far as clocks go, the store can give it to somebody else. When somebody asks for what
 * is held it gets SIGTERM, once, and decides.
 *
 * Where there is no terminal, all of that is also for what the command has started, and is waited for; and if this process is
 * killed, so are they.
 *
 * Not guaranteed: on a terminal processes that the command starts get no signal from us, and if this process itself is killed
 * (SIGKILL), the command goes on alone. So it does anywhere while this process is stopped. What it writes has to be fenced with the
 * token.
 *
 * @returns its exit status
 * @throws Failure if it cannot be started
 */
export async function runChild(
  hold: Hold,
  { command, signals, noun, ttlMs, input, env, stop: wanted }: ChildOptions,
): Promise<number> {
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
  child.stdin?.on('error', () => {}); // it need not read what it is given
  child.stdin?.end(input);
  signals?.handTo((name) => {
    if (!processes.isOnTerminal || !comesFromTerminal(name)) processes.kill(name);
  });
  let killer: NodeJS.Timeout | undefined;
  const onLost = (): void => {
    // What the job of a queue is asked for by is told by its signal, too.
    if (hold.releaseRequested.aborted && hold.signal.reason === hold.releaseRequested.reason) return;
    const patienceMs = isKnownGone(hold.signal.reason) ? 0 : Math.max(ttlMs / 5, 500);
    const how = patienceMs > 0 ? `SIGTERM, and SIGKILL in ${patienceMs} ms` : 'SIGKILL';
    warn(`the ${noun} is lost: ${how} to ${program}`);
    if (wasTakenAway(hold.signal.reason)) processes.killAfterTakeover();
    else killer = stop(processes, patienceMs);
  };
  const onStop = (): void => processes.kill('SIGTERM');
  if (wanted?.aborted) onStop();
  wanted?.addEventListener('abort', onStop, { once: true });
  hold.signal.addEventListener('abort', onLost, { once: true });
  const ignoreRequests = onReleaseRequest(hold, `SIGTERM to ${program}`, () => processes.ask());
  try {
    const status = await ending(child, program);
    await processes.untilAllHaveEnded();
    return status;
  } finally {
    wanted?.removeEventListener('abort', onStop);
    hold.signal.removeEventListener('abort', onLost);
    ignoreRequests();
    clearTimeout(killer);
  }
}

/** Asks it to end, and no longer than `patienceMs`. */
function stop(processes: CommandProcesses, patienceMs: number): NodeJS.Timeout | undefined {
  processes.kill(patienceMs > 0 ? 'SIGTERM' : 'SIGKILL');
  return patienceMs > 0 ? setTimeout(() => processes.kill('SIGKILL'), patienceMs) : undefined;
}

/**
 * Whether somebody else may hold it already. Not so when the deadline has just passed unanswered: it lies one margin
 * before the lease's end. After a stall nobody knows how long ago that was.
 */
function isKnownGone(reason: unknown): boolean {
  const cause = reason instanceof Error ? reason.cause : undefined;
  return !(cause instanceof SessionLostError && cause.reason === 'expired');
}

/** Its ticket was deleted, while the session lives. */
function wasTakenAway(reason: unknown): boolean {
  return !(reason instanceof Error && reason.cause instanceof SessionLostError);
}

function ending(child: ChildProcess, program: string): Promise<number> {
  return new Promise((resolve, reject) => {
    child.once('exit', (status, signal) => {
      resolve(signal === null ? (status ?? exitStatus.internal) : statusOfSignal(signal));
    });
    child.once('error', (error: NodeJS.ErrnoException) => {
      const isMissing = error.code === 'ENOENT';
      const status = isMissing ? exitStatus.notFound : exitStatus.notExecutable;
      const why = isMissing ? 'not found' : `cannot be executed (${error.code ?? error.message})`;
      reject(new Failure(status, `${program}: ${why}`, { cause: error }));
    });
  });
}
