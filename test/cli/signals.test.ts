import tty from 'node:tty';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { comesFromTerminal, Signals } from '../../src/cli/signals.js';

const listeners = new Map<string | symbol, () => void>();
let signals: Signals;
let statuses: unknown[];

beforeEach(() => {
  statuses = [];
  vi.spyOn(tty, 'isatty').mockReturnValue(true);
  vi.useFakeTimers({ toFake: ['performance'] });
  vi.spyOn(process, 'exit').mockImplementation((status) => statuses.push(status) as never);
  const on = vi.spyOn(process, 'on').mockImplementation((name, listener) => {
    listeners.set(name, listener);
    return process;
  });
  signals = new Signals();
  signals.exitOnNextSignal();
  on.mockRestore();
});

afterEach(() => {
  vi.useRealTimers();
  vi.restoreAllMocks();
});

it('the Ctrl-C that stopped the command does not interrupt the release, but a later one does', () => {
  vi.advanceTimersByTime(249);
  listeners.get('SIGINT')!();
  expect(statuses).toEqual([]);
  vi.advanceTimersByTime(1);
  listeners.get('SIGINT')!();
  expect(statuses).toEqual([130]);
});

it('a request for a diagnostic report stops nothing, but is forwarded to a command', () => {
  vi.spyOn(process, 'report', 'get').mockReturnValue({ reportOnSignal: true, signal: 'SIGUSR2' } as never);
  const request = listeners.get('SIGUSR2')!;
  request();
  expect(statuses).toEqual([]);

  const interruption = signals.interruption();
  request();
  expect(interruption.aborted).toBe(false);

  const receiver = vi.fn();
  signals.forwardTo(receiver);
  request();
  expect(receiver).toHaveBeenCalledWith('SIGUSR2');
});

it('on Windows, SIGINT comes from the console even if stdin is redirected', () => {
  vi.spyOn(process, 'platform', 'get').mockReturnValue('win32');
  vi.spyOn(tty, 'isatty').mockReturnValue(false);
  listeners.get('SIGINT')!();
  expect(statuses).toEqual([]);
});

it('a signal that does not come from the keyboard interrupts the cleanup immediately', () => {
  vi.spyOn(process, 'platform', 'get').mockReturnValue('linux');
  listeners.get('SIGTERM')!();
  vi.spyOn(tty, 'isatty').mockReturnValue(false);
  listeners.get('SIGINT')!();
  expect(statuses).toEqual([143, 130]);
});

it('a signal does not open stdin, which would make the pipe of the command non-blocking', () => {
  const stdin = vi.spyOn(process, 'stdin', 'get');
  expect(comesFromTerminal('SIGINT')).toBe(true);
  expect(stdin).not.toHaveBeenCalled();
});
