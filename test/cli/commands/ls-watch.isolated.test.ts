import { afterEach, expect, it, vi } from 'vitest';
import { changes, poll } from '../../../src/cli/commands/ls-watch.js';
import { Screen } from '../../../src/cli/io/screen.js';
import { type Conclave, type ListEntry, UnavailableError } from '../../../src/index.js';

const delays = vi.hoisted((): number[] => []);
vi.mock('node:timers/promises', () => ({
  setTimeout: (ms: number) => Promise.resolve(void delays.push(ms)),
}));
afterEach(() => {
  vi.restoreAllMocks();
  delays.length = 0;
});

function entry(name: string, token = 1n, waiting = 0): ListEntry {
  const ticket = { key: `conclave/lock/${name}/1-1`, fencingToken: token };
  return { kind: 'mutex', name, holders: [ticket], waiters: Array.from({ length: waiting }, () => ticket) };
}

/** Fakes an etcd on which a read takes `tookMs` and every second read fails. */
function slowFlakyClient(tookMs: number): Conclave {
  let now = 0;
  let reads = 0;
  vi.spyOn(performance, 'now').mockImplementation(() => now);
  const observeAll = async (): Promise<ListEntry[]> => {
    await Promise.resolve();
    now += ++reads % 2 === 0 ? 5_000 : tookMs;
    if (reads % 2 === 0) throw new UnavailableError('away');
    return [entry('a')];
  };
  return { observeAll } as unknown as Conclave;
}

it.each([
  ['a second', 10, 1_000],
  ['nine times as long as it took', 400, 3_600],
])('conclave ls --watch waits %s after each read and resumes after an outage', async (_, tookMs, pauseMs) => {
  const over = new AbortController();
  const seen: string[] = [];
  for await (const snapshot of poll(slowFlakyClient(tookMs), {}, over.signal)) {
    seen.push(snapshot instanceof Error ? snapshot.message : snapshot.map(({ name }) => name).join());
    if (seen.length === 4) over.abort();
  }
  expect(seen).toEqual(['a', 'away', 'a', 'away']);
  expect(delays).toEqual([pauseMs, 1_000, pauseMs, 1_000]);
});

it('conclave ls --watch stops immediately, even while etcd is unresponsive', async () => {
  const over = new AbortController();
  const observeAll = async (): Promise<ListEntry[]> => {
    over.abort();
    await new Promise(() => {});
    return [entry('a')];
  };
  const all = poll({ observeAll } as unknown as Conclave, {}, over.signal);
  expect(await all.next()).toEqual({ done: true, value: undefined });
});

it('reports a lock when its holder or waiters change and when it becomes free', () => {
  const before = [entry('same'), entry('passed on'), entry('wanted'), entry('released')];
  const now = [entry('same'), entry('passed on', 2n), entry('wanted', 1n, 1), entry('new')];
  expect(changes(before, now).map(({ name, holders }) => [name, holders.length])).toEqual([
    ['released', 0],
    ['passed on', 1],
    ['wanted', 1],
    ['new', 1],
  ]);
});

it('a screen truncates output to fit and overwrites the previous output', () => {
  let text = '';
  const screen = new Screen({ columns: 6, rows: 4, write: (part: string) => (text += part) });
  screen.show(['one', 'a long line', 'three', 'four']);
  expect(text).toBe('one\x1b[K\na lon\x1b[K\n... a\x1b[K\n\x1b[J');
  text = '';
  screen.show(['two']);
  expect(text).toBe('\x1b[3Ftwo\x1b[K\n\x1b[J');
  text = '';
  screen.keep();
  screen.show(['two']);
  expect(text).toBe('two\x1b[K\n\x1b[J');
});

it.each(['heldSince', 'maxHoldUntil', 'reservedUntil'])('conclave ls --watch ignores a new %s', (field) => {
  const before = entry('a', 1n, 1);
  const holders = before.holders.map((ticket) => ({ ...ticket, [field]: '2026-01-01T00:00:00.000Z' }));
  expect(changes([before], [{ ...before, holders }])).toEqual([]);
  expect(changes([before], [{ ...before, holders, waiters: [] }])).toHaveLength(1);
});
