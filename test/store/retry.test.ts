import { getEventListeners } from 'node:events';
import { describe, expect, it } from 'vitest';
import { retry, type RetryOptions, tryAgain } from '../../src/store/request/retry.js';
import { ManualRuntime, settled } from './manual-runtime.js';

const error = new Error('no');

/** Returns the times of all attempts within one minute. Every attempt fails. */
async function attempts(runtime: ManualRuntime, options: Partial<RetryOptions>): Promise<number[]> {
  const times: number[] = [];
  const attempt = (): Promise<never> => {
    times.push(runtime.now());
    return Promise.reject(error);
  };
  retry(runtime, attempt, { shouldRetry: () => true, ...options }).catch(() => {});
  await runtime.advance(60_000);
  return times;
}

describe('retry', () => {
  it('stops at the first success', async () => {
    const runtime = new ManualRuntime();
    let count = 0;
    const result = retry(runtime, () => (++count < 3 ? Promise.reject(error) : Promise.resolve(count)), {
      shouldRetry: () => true,
    });
    await runtime.advance(0);
    expect(await result).toBe(3);
    expect(runtime.pendingTimers).toBe(0);
  });

  it('retries an attempt that throws tryAgain, even without shouldRetry', async () => {
    const runtime = new ManualRuntime();
    const ends = [tryAgain, tryAgain, error];
    const result = retry(runtime, () => Promise.reject(ends.shift()));
    const settling = expect(result).rejects.toBe(error);
    await runtime.advance(1_000);
    await settling;
    expect(ends).toEqual([]);
  });

  it('backs off exponentially with jitter, up to maxDelayMs', async () => {
    const runtime = new ManualRuntime();
    runtime.chance = 0.5;
    const times = await attempts(runtime, {
      minDelayMs: 100,
      maxDelayMs: 1_000,
      shouldRetry: (_, n) => n < 7,
    });
    expect(times).toEqual([0, 50, 150, 350, 750, 1_250, 1_750]);
  });

  it('never backs off past its deadline', async () => {
    const runtime = new ManualRuntime();
    runtime.chance = 0.5;
    const times = await attempts(runtime, {
      minDelayMs: 100,
      until: 200,
      shouldRetry: () => runtime.now() < 200,
    });
    expect(times).toEqual([0, 50, 150, 200]);
  });

  it.each([error, new TypeError('fetch'), 'text', undefined, null, 0])(
    'rejects with the unchanged error if shouldRetry returns false: %o',
    async (thrown) => {
      const told: unknown[] = [];
      const again = (...args: unknown[]): boolean => told.push(...args) < 0;
      await expect(
        retry(new ManualRuntime(), () => Promise.reject(thrown as Error), { shouldRetry: again }),
      ).rejects.toBe(thrown);
      expect(told).toEqual([thrown, 1]);
    },
  );

  it('rejects with the error that shouldRetry throws', async () => {
    const again = (): never => {
      throw new RangeError('better');
    };
    await expect(
      retry(new ManualRuntime(), () => Promise.reject(error), { shouldRetry: again }),
    ).rejects.toThrow('better');
  });

  it('interrupts a backoff with the abort reason, but lets a running attempt finish', async () => {
    const runtime = new ManualRuntime();
    runtime.chance = 0.5;
    const abort = new AbortController();
    const options = { shouldRetry: () => true, signal: abort.signal };
    const pausing = retry(runtime, () => Promise.reject(error), options);
    const ended = expect(pausing).rejects.toBe('enough');
    let answer: (value: string) => void = () => {};
    const answering = retry(runtime, () => new Promise<string>((resolve) => (answer = resolve)), options);
    await settled();
    abort.abort('enough');
    answer('an answer that came together with the abort');
    await ended;
    expect(await answering).toContain('together');
    expect(runtime.pendingTimers).toBe(0);
    expect(getEventListeners(abort.signal, 'abort')).toEqual([]);
  });
});
