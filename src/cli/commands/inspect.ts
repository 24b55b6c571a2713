import {
  type Candidate,
  type Conclave,
  isConclaveError,
  type LockDelayInfo,
  type NameOrPath,
  type TicketInfo,
} from '../../index.js';
import { type Command, command } from '../command.js';
import { inspectKind, isInUse, type KindInUse, kindOption, kindsInUse, wordFor } from './kinds.js';
import { multiLockNotes, notesOn } from './ticket-notes.js';
import { lookAlikesOf } from '../hints/similar-names.js';
import { pathOption } from '../args/option.js';
import {
  ageCells,
  ageColumns,
  nameOf,
  optionalColumns,
  printJson,
  printLine,
  printTable,
  ticketCells,
  warn,
} from '../io/printing.js';

export const inspect: Command = command({
  name: 'inspect',
  description: `Show the holders and waiters of NAME.

Waiters are listed in the order in which they will acquire NAME. SINCE is the time at which a process joined the wait
queue, so for a holder it can be earlier than the acquisition. On a terminal, HELD FOR shows how long NAME has been held,
and TIME LEFT shows how long a reservation lasts at least, or a hold with a limit at most.`,
  examples: ['conclave inspect orders/42', 'conclave inspect downloads --kind semaphore'],
  operands: ['NAME'],
  options: { kind: kindOption('all kinds in use, or mutex with --path'), path: pathOption },
  async run(conclave, { operands: [place], options: { kind } }, { isJson, reportEmpty }) {
    // A path does not reveal the kind of resource, because most kinds store their tickets at the same keys
    // under it.
    const only = kind ?? (typeof place === 'string' ? undefined : 'mutex');
    const shown = only ? [await inspectKind(conclave, only, place)] : await kindsInUse(conclave, place);
    const lockDelay = (only ?? 'mutex') === 'mutex' ? await lockDelayOf(conclave, place) : undefined;
    if (isJson) {
      const named = typeof place === 'string' ? { name: place } : place;
      const delay = lockDelay && { lockDelay };
      for (const { kind: each, ...state } of shown)
        printJson({ kind: wordFor(each), ...named, ...state, ...(each === 'mutex' && delay) });
      if (shown.length === 0) printJson({ ...named, holders: [], waiters: [], ...delay });
    } else {
      for (const each of shown) printKind(each, nameOf(place));
      if (shown.length === 0) printLine('free');
    }
    for (const each of isJson ? [] : shown)
      [...notesOn(nameOf(place), each), ...multiLockNotes(each)].forEach(warn);
    if (lockDelay) warn(describeLockDelay(lockDelay));
    if (typeof place !== 'string') return;
    (await lookAlikesOf(conclave, place)).forEach(warn);
    if (!shown.some(isInUse)) await reportEmpty(`no holders or waiters for ${JSON.stringify(place)}`);
  },
});

async function lockDelayOf(conclave: Conclave, place: NameOrPath): Promise<LockDelayInfo | undefined> {
  try {
    return (await conclave.mutex(place, { lockDelayMs: 0 }).inspect()).lockDelay;
  } catch (error) {
    // A role that uses no lock delay needs no access to the markers.
    if (isConclaveError(error, 'AUTH')) return undefined;
    throw error;
  }
}

function describeLockDelay({ previousKey, isRunning }: LockDelayInfo): string {
  const state = isRunning ? 'is running' : 'starts with their next attempt';
  return `the previous holder (${previousKey}) did not release the lock. For clients that set a lock delay, the delay ${state}`;
}

function printKind(state: KindInUse, name: string): void {
  printLine(`${wordFor(state.kind)} ${name}${describePermits(state)}`);
  if (!isInUse(state)) return printLine('free');
  const rowOf = (position: string, ticket: TicketInfo | Candidate): readonly string[] => {
    return [position, ...ticketCells(ticket), ticket.key, ...ageCells(ticket)];
  };
  const rows = [
    ...state.holders.map((ticket) => rowOf('holds', ticket)),
    ...state.waiters.map((ticket, i) => rowOf(String(i + 1), ticket)),
  ];
  const header = ['POSITION', 'PROCESS', 'SINCE', 'TOKEN', ...optionalColumns, 'KEY', ...ageColumns];
  printTable(header, rows, [...optionalColumns, ...ageColumns]);
}

function describePermits({ limit, used, isOverLimit }: KindInUse): string {
  if (limit === undefined) return '';
  if (limit === null) return ': no stored limit';
  const taken = used === Infinity ? 'all' : used;
  return `: ${taken} of ${limit} permits taken${isOverLimit ? ', over limit' : ''}`;
}
