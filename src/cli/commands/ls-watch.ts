import { setTimeout as delay } from 'node:timers/promises';
import { plural } from '../../base/format.js';
import { raceSignal } from '../../base/wait.js';
import type { Conclave, ListOptions, ObservedEntry } from '../../index.js';
import type { Context } from '../command.js';
import { oneLine, withAdvice } from '../failure.js';
import { wordFor } from './kinds.js';
import { notesOn, waitText } from './ticket-notes.js';
import { escapeControls, formatHolder, jsonOf, warn } from '../io/printing.js';
import { Screen } from '../io/screen.js';
import { mayPass } from '../retrying.js';

/**
 * The delay between polls is at least `minIntervalMs`, and at least `intervalPerRead` times the duration of
 * the last read. This limits the load however many locks exist.
 */
const minIntervalMs = 1_000;
const intervalPerRead = 9;

/** The resources in use, or the error that prevented reading them. */
type PollResult = readonly ObservedEntry[] | Error;

/** Polls until the signal aborts, and keeps polling after errors that may pass. @throws AuthError */
export async function* poll(
  conclave: Conclave,
  options: ListOptions,
  signal: AbortSignal,
): AsyncGenerator<PollResult, void, undefined> {
  while (!signal.aborted) {
    const startedAt = performance.now();
    // The race lets Ctrl-C work while etcd is unavailable.
    const result = await raceSignal(conclave.observeAll(options), signal).catch((error: unknown) => {
      if (signal.aborted) return undefined;
      if (mayPass(error)) return error;
      throw error;
    });
    if (!result) return;
    const tookMs = result instanceof Error ? 0 : performance.now() - startedAt;
    yield result;
    await delay(Math.max(minIntervalMs, intervalPerRead * tookMs), undefined, { signal }).catch(() => {});
  }
}

/** Redraws the list in place on a terminal. Otherwise prints one line for each lock that changed. */
export async function watch(
  conclave: Conclave,
  options: ListOptions,
  {
    context,
    table,
  }: { readonly context: Context; readonly table: (entries: readonly ObservedEntry[]) => readonly string[] },
): Promise<void> {
  const { isJson, signals, print } = context;
  const screen = process.stdout.isTTY && !isJson ? new Screen(process.stdout) : undefined;
  await signals.untilStopped(async (signal) => {
    let last: readonly ObservedEntry[] | undefined;
    let isUnavailable = false;
    for await (const result of poll(conclave, options, signal)) {
      if (result instanceof Error) {
        if (!isUnavailable) warn(withAdvice(oneLine(result), 'retrying'));
        isUnavailable = true;
        continue;
      }
      if (isUnavailable) screen?.keep();
      isUnavailable = false;
      if (screen)
        screen.show([
          ...table(result),
          ...result.flatMap((entry) => notesOn(entry.name, entry).map(escapeControls)),
        ]);
      else
        for (const entry of changes(last ?? [], result))
          print({ ...entry, kind: wordFor(entry.kind) }, lineOf(entry));
      if (!last && result.length === 0) await context.reportEmpty('no holders or waiters');
      last = result;
    }
  });
}

/** Returns the new state of each entry that changed. An entry that became free has no holders or waiters. */
export function changes(
  before: readonly ObservedEntry[],
  now: readonly ObservedEntry[],
): readonly ObservedEntry[] {
  const idOf = ({ kind, name }: ObservedEntry): string => `${kind} ${name}`;
  const old = new Map(before.map((entry) => [idOf(entry), entry]));
  const changed = now.filter((entry) => {
    const previous = old.get(idOf(entry));
    old.delete(idOf(entry));
    return previous === undefined || fingerprint(previous) !== fingerprint(entry);
  });
  return [...[...old.values()].map((entry) => ({ ...entry, holders: [], waiters: [] })), ...changed];
}

/** Serializes the holders and waiters for comparison. A change of a holder's times does not count. */
function fingerprint({ holders, waiters }: ObservedEntry): string {
  const times = { heldSince: undefined, maxHoldUntil: undefined, reservedUntil: undefined };
  return jsonOf([holders.map((ticket) => ({ ...ticket, ...times })), waiters]);
}

function lineOf({ kind, name, holders, waiters }: ObservedEntry): string {
  const who = holders.map(({ holder, owner }) => formatHolder(holder, owner)).join(', ');
  const waiting =
    waiters.length === 0 ? '' : `, ${waiters.length} ${plural(waiters.length, 'waits', 'wait')}`;
  const [first] = waiters;
  const unheld = first?.waitsFor ? `no holder (${waitText(first, first.waitsFor)})` : 'free';
  return `${wordFor(kind)} ${name}: ${who === '' ? unheld : `held by ${who}`}${waiting}`;
}
