import { setTimeout as delay } from 'node:timers/promises';
import { type Conclave, isConclaveError, type ListEntry, type ListOptions } from '../../index.js';
import type { Context } from '../command.js';
import { oneLine } from '../failure.js';
import { wordFor } from './kinds.js';
import { describeHolder, jsonOf, warn } from '../io/printing.js';
import { Screen } from '../io/screen.js';

/** No more often, and no more than this part of the time is spent on reading, however many locks there are. */
const pauseMs = 1_000;
const pausePerRead = 9;

/** All that is in use, or why that cannot be said. */
type Look = readonly ListEntry[] | Error;

/** Looks again and again until the signal aborts, also while etcd is away. @throws AuthError */
export async function* looks(
  conclave: Conclave,
  options: ListOptions,
  signal: AbortSignal,
): AsyncGenerator<Look, void, undefined> {
  while (!signal.aborted) {
    const startedAt = performance.now();
    const reading = read(conclave, options).catch((error: unknown) => {
      if (isConclaveError(error, 'UNAVAILABLE')) return error;
      throw error;
    });
    const look = await unlessAborted(reading, signal);
    if (!look) return;
    const tookMs = look instanceof Error ? 0 : performance.now() - startedAt;
    yield look;
    await delay(Math.max(pauseMs, pausePerRead * tookMs), undefined, { signal }).catch(() => {});
  }
}

async function read(conclave: Conclave, options: ListOptions): Promise<readonly ListEntry[]> {
  const entries: ListEntry[] = [];
  for await (const entry of conclave.list(options)) entries.push(entry);
  return entries;
}

/** Nobody waits for an etcd that is away once he has pressed Ctrl-C. */
async function unlessAborted<T>(work: Promise<T>, signal: AbortSignal): Promise<T | undefined> {
  let onAbort = (): void => {};
  const aborted = new Promise<undefined>((resolve) => {
    onAbort = () => resolve(undefined);
    signal.addEventListener('abort', onAbort, { once: true });
    if (signal.aborted) onAbort();
  });
  try {
    return await Promise.race([work, aborted]);
  } finally {
    signal.removeEventListener('abort', onAbort);
  }
}

/** On a terminal the list, drawn again and again; elsewhere a line for each lock that has changed. */
export async function watch(
  conclave: Conclave,
  options: ListOptions,
  {
    context,
    table,
  }: { readonly context: Context; readonly table: (entries: readonly ListEntry[]) => readonly string[] },
): Promise<void> {
  const { isJson, signals, print } = context;
  const screen = process.stdout.isTTY && !isJson ? new Screen(process.stdout) : undefined;
  await signals.untilStopped(async (signal) => {
    let last: readonly ListEntry[] | undefined;
    let isAway = false;
    for await (const look of looks(conclave, options, signal)) {
      if (look instanceof Error) {
        if (!isAway) warn(`${oneLine(look)}. The list goes on when etcd answers`);
        isAway = true;
        continue;
      }
      if (isAway) screen?.keep();
      isAway = false;
      if (screen) screen.show(table(look));
      else
        for (const entry of changes(last ?? [], look))
          print({ ...entry, kind: wordFor(entry.kind) }, lineOf(entry));
      if (!last && look.length === 0) await context.tellWhere('nobody holds anything, or waits for it,');
      last = look;
    }
  });
}

/** Each as it has become; without anybody if it is free. */
export function changes(before: readonly ListEntry[], now: readonly ListEntry[]): readonly ListEntry[] {
  const placeOf = ({ kind, name }: ListEntry): string => `${kind} ${name}`;
  const old = new Map(before.map((entry) => [placeOf(entry), entry]));
  const changed = now.filter((entry) => {
    const previous = old.get(placeOf(entry));
    old.delete(placeOf(entry));
    return previous === undefined || standing(previous) !== standing(entry);
  });
  return [...[...old.values()].map((entry) => ({ ...entry, holders: [], waiters: [] })), ...changed];
}

/** Who holds and who waits. That a ticket says since when it is held is no change. */
function standing({ holders, waiters }: ListEntry): string {
  return jsonOf([holders.map((ticket) => ({ ...ticket, heldSince: undefined })), waiters]);
}

function lineOf({ kind, name, holders, waiters }: ListEntry): string {
  const who = holders.map(({ holder }) => describeHolder(holder)).join(', ');
  const waiting =
    waiters.length === 0 ? '' : `, ${waiters.length} ${waiters.length === 1 ? 'waits' : 'wait'}`;
  return `${wordFor(kind)} ${name}: ${who === '' ? 'free' : `held by ${who}`}${waiting}`;
}
