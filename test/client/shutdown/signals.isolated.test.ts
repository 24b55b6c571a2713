import { constants } from 'node:os';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { Reporter } from '../../../src/base/reporter.js';
import type { SignalShutdownOptions } from '../../../src/index.js';
import { mentioning } from '../../support/mentioning.js';
import { collectWarnings } from '../../support/warnings.js';

const thread = vi.hoisted(() => ({ isMainThread: true }));
vi.mock('node:worker_threads', () => thread);
// Windows has no SIGUSR2.
vi.mock('node:os', () => ({ constants: { signals: { SIGINT: 2, SIGUSR2: 12, SIGTERM: 15 } } }));

const never = (): Promise<void> => new Promise(() => {});
const { signal: closed } = new AbortController();
const send = (): boolean => process.emit('SIGUSR2', 'SIGUSR2');
const reopenLog = (): void => {};
const listen = (): unknown => process.on('SIGUSR2', reopenLog);
const exitListeners = process.listeners('exit');

beforeEach(() => {
  vi.resetModules();
  vi.useFakeTimers();
});

afterEach(() => {
  thread.isMainThread = true;
  for (const name of [...Object.keys(constants.signals), 'uncaughtExceptionMonitor'])
    process.removeAllListeners(name);
  for (const listener of process.listeners('exit'))
    if (!exitListeners.includes(listener)) process.off('exit', listener);
  vi.useRealTimers();
  vi.restoreAllMocks();
});

/** Returns the client's shutdown function. It never finishes, so that the process does not exit. */
async function register(options: SignalShutdownOptions = {}) {
  const { shutdownOnSignals } = await import('../../../src/client/shutdown/signals.js');
  const shutdown = vi.fn(never);
  shutdownOnSignals(shutdown, { closed, closing: closed, reporter: new Reporter() } as never, options);
  return shutdown;
}

describe('SIGUSR2', () => {
  it.each([
    ['SIGUSR2', {}, 0],
    ['SIGUSR2', { signals: ['SIGUSR2'] }, 1],
    ['SIGQUIT', {}, 1],
  ] as const)('with reports on %s and the options %j starts %i shutdowns', async (signal, options, count) => {
    const shutdown = await register(options);
    vi.spyOn(process, 'report', 'get').mockReturnValue({ reportOnSignal: true, signal } as never);
    send();
    expect(shutdown).toHaveBeenCalledTimes(count);
  });

  it('is left to a report by the NestJS module', async () => {
    const { beforeFatalSignal } = await import('../../../src/integrations/nestjs/signals.js');
    const shutdown = vi.fn(never);
    beforeFatalSignal(shutdown, closed);
    vi.spyOn(process, 'report', 'get').mockReturnValue({ reportOnSignal: true, signal: 'SIGUSR2' } as never);
    send();
    expect(shutdown).not.toHaveBeenCalled();
  });

  it.each(['earlier', 'later'])(
    'is left to a listener that was added %s, while that exists',
    async (when) => {
      if (when === 'earlier') listen();
      const shutdown = await register();
      if (when === 'later') listen();
      for (let i = 0; i < 2; i++) await Promise.resolve(send());
      expect(shutdown).not.toHaveBeenCalled();

      process.off('SIGUSR2', reopenLog);
      send();
      expect(shutdown).toHaveBeenCalledOnce();
    },
  );

  it('is left to a listener that acts only if it is the last one', async () => {
    const counts: number[] = [];
    process.on('SIGUSR2', () => counts.push(process.listenerCount('SIGUSR2')));
    await register();
    send();
    expect(counts).toEqual([1]);
  });

  it('does not force the exit during a shutdown if it has another listener', async () => {
    const exit = vi.spyOn(process, 'exit').mockReturnValue(undefined as never);
    listen();
    await register();
    process.emit('SIGTERM', 'SIGTERM');
    vi.advanceTimersByTime(2_000);
    send();
    expect(exit).not.toHaveBeenCalled();
  });

  it('starts a shutdown despite another listener if signals lists it', async () => {
    listen();
    const shutdown = await register({ signals: ['SIGUSR2'] });
    send();
    expect(shutdown).toHaveBeenCalledOnce();
  });
});

describe('in a worker thread', () => {
  beforeEach(() => void (thread.isMainThread = false));

  it('shutdownOnSignals warns once', async () => {
    const warnings = collectWarnings();
    await register();
    await register();
    expect(warnings).toEqual([expect.stringMatching(mentioning('worker thread', 'isMainThread'))]);
  });

  it('the NestJS module warns', async () => {
    const warnings = collectWarnings();
    const { beforeFatalSignal } = await import('../../../src/integrations/nestjs/signals.js');
    beforeFatalSignal(never, closed);
    expect(warnings).toEqual([expect.stringMatching(mentioning('worker thread', 'handleSignals'))]);
  });
});
