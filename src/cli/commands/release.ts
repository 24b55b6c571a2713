import { type Conclave, isConclaveError, type LineKind, type Place, type TicketInfo } from '../../index.js';
import { type Command, command } from '../command.js';
import { exitStatus, Failure, usageError } from '../failure.js';
import { kindOption, kindsInUse, wordFor } from './kinds.js';
import { defined, pathOfLine } from '../args/option.js';
import { parseInt64, parseTimeout } from '../args/option-values.js';
import { describeHolder, printLine } from '../io/printing.js';

export const release: Command = command({
  name: 'release',
  description: `Ask for what others hold, or take it away.

The holders of NAME are asked to release it, and conclave waits until they have. A command under conclave lock,
rwlock, semaphore or elect gets SIGTERM, and may take its time.

With --force the next in line has it at once. The former holder is told, but may write until it has heard: what it
writes to should check the fencing token.`,
  examples: [
    'conclave release backup --reason "maintenance at 10" --deadline 1m',
    'conclave release backup --force',
  ],
  operands: ['NAME'],
  options: {
    kind: kindOption('the one that is in use'),
    reason: { value: 'TEXT', description: 'why; the holder is told', default: 'asked for by hand' },
    deadline: {
      value: 'DURATION',
      description: 'how long to wait for them. They are told, but keep it if they are late',
      parse: parseTimeout,
      default: '10s',
    },
    force: { description: 'take it away without asking', excludes: ['deadline'] },
    ticket: {
      value: 'KEY',
      description:
        'with --force: take it from this holder, or remove this one from the line; inspect shows the keys. By default the oldest',
    },
    token: {
      value: 'NUMBER',
      description: 'with --force: only if that one has this token still; inspect shows it',
      parse: parseInt64,
    },
    path: pathOfLine,
  },
  statuses: { 75: 'still held after the deadline, or held by another program, which cannot be asked' },
  prepare(args) {
    for (const option of ['ticket', 'token'] as const)
      if (args.options[option] !== undefined && !args.options.force)
        throw usageError(`--${option} needs --force`);
    return args;
  },
  async run(conclave, { operands: [place], options }, { isJson, print, signals, tellWhere }) {
    const { reason, deadline: deadlineMs, force, ticket, token: fencingToken } = options;
    const interruption = signals.interruption();
    const kind = options.kind ?? (await onlyKindInUse(conclave, place));
    const named = { kind, ...(typeof place === 'string' ? { name: place } : place) };
    if (force) {
      const hit = await conclave.forceRelease(kind, place, defined({ reason, ticket, fencingToken }));
      print({ ...named, hit: hit ?? null }, hit ? `released by force: ${describe(hit)}` : 'free');
      if (!hit && typeof place === 'string') await tellWhere(`nobody holds ${JSON.stringify(place)}`);
      return;
    }
    const asked = await conclave.requestRelease(kind, place, { reason, deadlineMs }).catch(cannotBeAsked);
    if (!isJson) for (const each of asked) printLine(`asked: ${describe(each)}`);
    const over = AbortSignal.any([AbortSignal.timeout(deadlineMs), interruption]);
    const isHeld = await Promise.all(asked.map((each) => isThereStill(conclave, each, over)));
    interruption.throwIfAborted();
    const held = asked.filter((_, i) => isHeld[i]);
    const outcome = asked.length > 0 ? 'released' : 'free';
    print({ ...named, asked, held }, ...(held.length === 0 ? [outcome] : []));
    if (asked.length === 0 && typeof place === 'string')
      await tellWhere(`nobody holds ${JSON.stringify(place)}`);
    if (held.length === 0) return;
    const who = held.map(({ holder }) => describeHolder(holder)).join(', ');
    throw new Failure(exitStatus.notAcquired, `still held by ${who}. --force takes it away`);
  },
});

/**
 * @throws Failure if several kinds are in use under the name, because releasing the wrong one would be
 *   harmful
 */
async function onlyKindInUse(conclave: Conclave, place: Place): Promise<LineKind> {
  // A path does not reveal the kind of resource.
  if (typeof place !== 'string') return 'mutex';
  const [first, ...others] = await kindsInUse(conclave, place);
  if (!first) return 'mutex';
  if (others.length === 0) return first.kind;
  const words = [first, ...others].map(({ kind }) => wordFor(kind)).join(', ');
  throw usageError(`${JSON.stringify(place)} is in use as ${words}: say which with --kind`);
}

/** Resolves to false when the ticket is deleted, or to true if the signal aborts first. */
async function isThereStill(
  { store }: Conclave,
  { key, fencingToken }: TicketInfo,
  signal: AbortSignal,
): Promise<boolean> {
  try {
    while (true) {
      const { header, kvs } = await store.get(key, { signal });
      if (kvs[0]?.createRevision !== fencingToken) return false;
      const changes = store.watch(key, { startRevision: header.revision + 1n, signal });
      if (await hasDelete(changes)) return false;
    }
  } catch (error) {
    if (signal.aborted) return true;
    throw error;
  }
}

/**
 * Resolves to true at the first deletion, or to false if the history was compacted and the key must be read
 * again.
 */
async function hasDelete(changes: ReturnType<Conclave['store']['watch']>): Promise<boolean> {
  try {
    for await (const notice of changes) {
      if (notice.kind === 'events' && notice.events.some(({ type }) => type === 'delete')) return true;
    }
  } catch (error) {
    if (!isConclaveError(error, 'COMPACTED')) throw error;
  }
  return false;
}

function cannotBeAsked(error: unknown): never {
  if (!isConclaveError(error, 'UNSUPPORTED')) throw error;
  const text = 'still held by another program, which cannot be asked. --force takes it away';
  throw new Failure(exitStatus.notAcquired, text, { cause: error });
}

function describe({ holder, fencingToken, key }: TicketInfo): string {
  return `${describeHolder(holder)}, token ${fencingToken}, ${key}`;
}
