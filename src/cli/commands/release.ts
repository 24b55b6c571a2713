import { folderPrefix } from '../../base/keys.js';
import {
  type Conclave,
  isConclaveError,
  type WaitQueueKind,
  type NameOrPath,
  type TicketInfo,
  type TicketStatus,
} from '../../index.js';
import { type Command, command } from '../command.js';
import { exitStatus, Failure, usageError } from '../failure.js';
import { inspectKind, isInUse, type KindInUse, kindOption, kindsInUse, wordFor } from './kinds.js';
import { namesText, waitText } from './ticket-notes.js';
import { defined, pathOption } from '../args/option.js';
import { parseInt64, parseTimeout } from '../args/option-values.js';
import { withHints } from '../hints/unknown-resource.js';
import { formatHolder, nameOf, printLine, warn } from '../io/printing.js';

/** `--force` alone removes the oldest ticket, which may belong to another holder. */
const forceAdvice = 'To force-release a holder, use --force with the --ticket and --token that inspect shows';

export const release: Command = command({
  name: 'release',
  description: `Ask holders to release NAME, or force-release it.

Sends a release request to the holders of NAME and waits until they release it. A command running under conclave lock,
rwlock, semaphore or elect receives SIGTERM and has no deadline to exit.

With --force, the holder loses NAME immediately. The previous holder is notified, but can keep writing until
the notification arrives, so the system that it writes to should check the fencing token. A reservation needs
--force, and its owner is not notified. Either way, a multi-lock that includes NAME also gives up its other names.`,
  examples: [
    'conclave release backup --reason "maintenance at 10" --deadline 1m',
    'conclave release backup --force',
  ],
  operands: ['NAME'],
  options: {
    kind: kindOption('the kind in use'),
    reason: { value: 'TEXT', description: 'reason to report to the holder', default: 'manual request' },
    deadline: {
      value: 'DURATION',
      description:
        'time to wait for the release; holders see this deadline, but keep their hold if they miss it',
      parse: parseTimeout,
      default: '10s',
    },
    force: { description: 'force-release without waiting for the holder', excludes: ['deadline'] },
    ticket: {
      value: 'KEY',
      description:
        'with --force, the key of the holder or waiter to remove, as shown by inspect (default: the oldest)',
    },
    token: {
      value: 'NUMBER',
      description:
        'apply only to the ticket with this fencing token, as shown by inspect, and never to a later holder',
      parse: parseInt64,
    },
    path: pathOption,
  },
  statuses: {
    75: 'still held after the deadline, or the holder cannot receive release requests (a reservation, or not a Conclave client)',
  },
  holdsLease: true,
  prepare(args) {
    if (args.options.ticket !== undefined && !args.options.force)
      throw usageError('--ticket requires --force');
    return args;
  },
  async run(conclave, { operands: [place], options }, { isJson, print, signals }) {
    const { reason, deadline: deadlineMs, force, ticket, token: fencingToken } = options;
    const interruption = signals.interruption();
    const before = await inspectTarget(conclave, place, options.kind);
    const { kind } = before;
    const named = { kind, ...(typeof place === 'string' ? { name: place } : place) };
    const mayBeFree = (ticket ?? fencingToken) === undefined || !isInUse(before);
    const noMatch = mayBeFree ? 'free' : 'unchanged';
    const warnNoMatch = async (): Promise<void> => {
      if (mayBeFree) return warnNotHeld(conclave, place);
      warn(
        `nothing was changed: ${JSON.stringify(nameOf(place))} is in use, but not held with that ticket or token`,
      );
    };
    if (force) {
      const hit = await conclave.forceRelease(kind, place, defined({ reason, ticket, fencingToken }));
      print({ ...named, hit: hit ?? null }, hit ? `force-released: ${describe(hit)}` : noMatch);
      if (hit) warnAboutSideEffects(before, hit, nameOf(place));
      else await warnNoMatch();
      return;
    }
    const [first] = before.waiters;
    // The other reasons are no proof: a holder can ignore a lock delay, and a leader can be out of order.
    if (first?.waitsFor?.reason === 'multi-lock') {
      print({ ...named, asked: [], held: [] }, 'free');
      warn(`${JSON.stringify(nameOf(place))} is not held: ${waitText(first, first.waitsFor)}`);
      return;
    }
    const only = fencingToken === undefined ? {} : { fencingTokens: [fencingToken] };
    const asked = await conclave
      .requestRelease(kind, place, { reason, deadlineMs, ...only })
      .catch((error: unknown) => {
        if (!isConclaveError(error, 'UNSUPPORTED')) throw error;
        const who = formatHolder(undefined, before.holders[0]?.owner);
        const text = `still held by ${who}, which cannot receive release requests. ${forceAdvice}`;
        throw new Failure(exitStatus.notAcquired, text, { cause: error });
      });
    if (!isJson) for (const each of asked) printLine(`release requested: ${describe(each)}`);
    for (const each of asked) warnAboutSideEffects(before, each, nameOf(place));
    const deadline = AbortSignal.any([AbortSignal.timeout(deadlineMs), interruption]);
    const isHeld = await Promise.all(asked.map((each) => isStillHeld(conclave, each, deadline)));
    interruption.throwIfAborted();
    const held = asked.filter((_, i) => isHeld[i]);
    const outcome = asked.length > 0 ? 'released' : noMatch;
    print({ ...named, asked, held }, ...(held.length === 0 ? [outcome] : []));
    if (asked.length === 0) await warnNoMatch();
    if (held.length === 0) return;
    const who = held.map(({ holder }) => formatHolder(holder)).join(', ');
    throw new Failure(exitStatus.notAcquired, `still held by ${who}. ${forceAdvice}`);
  },
});

/**
 * @throws Failure if several kinds are in use under the name, because releasing the wrong one would be
 *   harmful
 */
async function inspectTarget(
  conclave: Conclave,
  place: NameOrPath,
  kind: WaitQueueKind | undefined,
): Promise<KindInUse> {
  // A path does not reveal the kind of resource.
  if (kind || typeof place !== 'string')
    return inspectKind(conclave, kind ?? 'mutex', place).catch((error: unknown) => {
      // A ticket of a newer version cannot be described, but must not keep another one from being removed.
      if (!isConclaveError(error, 'CONFLICT')) throw error;
      return { kind: kind ?? 'mutex', holders: [], waiters: [] };
    });
  const [first, ...others] = await kindsInUse(conclave, place);
  if (!first) return { kind: 'mutex', holders: [], waiters: [] };
  if (others.length === 0) return first;
  const words = [first, ...others].map(({ kind }) => wordFor(kind)).join(', ');
  throw usageError(`${JSON.stringify(place)} is in use as several kinds (${words}). Select one with --kind`);
}

function warnAboutSideEffects(
  { holders, waiters }: KindInUse,
  { fencingToken }: TicketInfo,
  name: string,
): void {
  const isSame = (ticket: TicketInfo): boolean => ticket.fencingToken === fencingToken;
  const { multiLock }: TicketStatus = [...holders, ...waiters].find(isSame) ?? {};
  if (waiters.some(isSame)) warn('that ticket appeared to be waiting when this command started');
  if (multiLock)
    warn(
      `it is part of a multi-lock, which also gives up ${namesText(multiLock.filter((other) => other !== name))}`,
    );
}

async function warnNotHeld(conclave: Conclave, place: NameOrPath): Promise<void> {
  const folders = ['lock', 'rw', 'semaphore', 'election'] as const;
  const siblings = folders.map((folder) => folderPrefix(conclave.namespace, folder));
  warn(await withHints(conclave, `${JSON.stringify(nameOf(place))} is not held`, { place, siblings }));
}

/** Resolves to false when the ticket is deleted, or to true if the signal aborts first. */
async function isStillHeld(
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

function describe({ holder, owner, fencingToken, key }: TicketInfo): string {
  return `${formatHolder(holder, owner)}, token ${fencingToken}, ${key}`;
}
