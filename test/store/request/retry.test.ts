import { getEventListeners } from 'node:events';
import { describe, expect, it, vi } from 'vitest';
import { ConflictError, OutcomeUnknownError, UnavailableError } from '../../../src/base/errors.js';
import {
  backoffMs,
  isUnavailable,
  isUnavailableOrUnknown,
  retry,
  type RetryLoopOptions,
  tryAgain,
  whileUnavailable,
} from '../../../src/store/request/retry.js';
import { ManualRuntime, settled } from '../manual-runtime.js';

const error = new Error('no');

/** Returns the times of all attempts within one minute. Every attempt fails. */
async function attempts(runtime: ManualRuntime, options: Partial<RetryLoopOptions>): Promise<number[]> {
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
    const outcomes = [tryAgain, tryAgain, error];
    const result = retry(runtime, () => Promise.reject(outcomes.shift()));
    const settling = expect(result).rejects.toBe(error);
    await runtime.advance(1_000);
    await settling;
    expect(outcomes).toEqual([]);
  });

  it('backs off exponentially with jitter, up to the maximum delay', async () => {
    const runtime = new ManualRuntime();
    runtime.randomValue = 0.5;
    const times = await attempts(runtime, {
      backoff: { minMs: 100, maxMs: 1_000, jitter: 'full' },
      shouldRetry: (_, n) => n < 7,
    });
    expect(times).toEqual([0, 50, 150, 350, 750, 1_250, 1_750]);
  });

  it('never backs off past its deadline', async () => {
    const runtime = new ManualRuntime();
    runtime.randomValue = 0.5;
    const times = await attempts(runtime, {
      backoff: { minMs: 100, maxMs: 1_000, jitter: 'full' },
      until: 200,
      shouldRetry: () => runtime.now() < 200,
    });
    expect(times).toEqual([0, 50, 150, 200]);
  });

  it('keeps backing off if its deadline is extended, as by a stall', async () => {
    const runtime = new ManualRuntime();
    const times: number[] = [];
    const options = {
      backoff: { minMs: 100, maxMs: 100, jitter: 'none' } as const,
      until: 150,
      shouldRetry: () => times.length < 5,
    };
    const attempt = (): Promise<never> => {
      if (times.push(runtime.now()) === 2) options.until += 1_000;
      return Promise.reject(error);
    };
    retry(runtime, attempt, options).catch(() => {});
    await runtime.advance(60_000);
    expect(times).toEqual([0, 100, 200, 300, 400]);
  });

  it.each([error, new TypeError('fetch'), 'text', undefined, null, 0])(
    'rejects with the unchanged error if shouldRetry returns false: %o',
    async (thrown) => {
      const received: unknown[] = [];
      const again = (...args: unknown[]): boolean => received.push(...args) < 0;
      await expect(
        retry(new ManualRuntime(), () => Promise.reject(thrown as Error), { shouldRetry: again }),
      ).rejects.toBe(thrown);
      expect(received).toEqual([thrown, 1]);
    },
  );

  it.each([
    [error, false],
    [new TypeError('a bug'), false],
    [new TypeError('a bug'), true],
    ['text', false],
    ['text', true],
    [undefined, false],
  ])('rejects with the unchanged %o of a retry if shouldRetry returns %s', async (thrown, isRetryable) => {
    const runtime = new ManualRuntime();
    const attempt = vi.fn<() => Promise<void>>().mockRejectedValueOnce(tryAgain).mockRejectedValue(thrown);
    const shouldRetry = vi.fn(() => isRetryable);
    const result = Promise.allSettled([retry(runtime, attempt, { shouldRetry })]);
    await runtime.advance(1_000);
    expect(await result).toEqual([{ status: 'rejected', reason: thrown }]);
    expect(shouldRetry.mock.calls).toEqual([[thrown, 2]]);
  });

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
    runtime.randomValue = 0.5;
    const abort = new AbortController();
    const options = { shouldRetry: () => true, signal: abort.signal };
    const pausing = retry(runtime, () => Promise.reject(error), options);
    const ended = expect(pausing).rejects.toBe('enough');
    let respond: (value: string) => void = () => {};
    const pending = retry(runtime, () => new Promise<string>((resolve) => (respond = resolve)), options);
    await settled();
    abort.abort('enough');
    respond('a response that arrived with the abort');
    await ended;
    expect(await pending).toBe('a response that arrived with the abort');
    expect(runtime.pendingTimers).toBe(0);
    expect(getEventListeners(abort.signal, 'abort')).toEqual([]);
  });
});

describe('backoffMs', () => {
  it.each([
    ['full', [25, 50, 75, 75], 4],
    ['half', [87.5, 175, 262.5, 262.5], 4],
    ['quarter', [93.75, 187.5, 281.25, 281.25], 4],
    ['none', [100, 200, 300, 300], 0],
  ] as const)('doubles up to the limit, and then applies the jitter "%s"', (jitter, expected, draws) => {
    const runtime = new ManualRuntime();
    const random = vi.spyOn(runtime, 'random').mockReturnValue(0.25);
    const policy = { minMs: 100, maxMs: 300, jitter };
    expect([0, 1, 2, 5_000].map((failures) => backoffMs(runtime, failures, policy))).toEqual(expected);
    // Simulation seeds depend on the number of random draws.
    expect(random).toHaveBeenCalledTimes(draws);
  });
});

describe('retry predicates', () => {
  const unavailable = new UnavailableError('no leader');
  const errors = [unavailable, new OutcomeUnknownError('no response'), new ConflictError('changed'), error];

  it('accept an unknown outcome only if their name includes it', () => {
    expect(errors.map(isUnavailable)).toEqual([true, false, false, false]);
    expect(errors.map(isUnavailableOrUnknown)).toEqual([true, true, false, false]);
    const { shouldRetry } = whileUnavailable(new AbortController().signal);
    expect(errors.map((each) => shouldRetry?.(each, 1))).toEqual([true, false, false, false]);
  });

  it('reject with the error of the attempt if the signal of whileUnavailable has already aborted', async () => {
    const options = whileUnavailable(AbortSignal.abort());
    await expect(retry(new ManualRuntime(), () => Promise.reject(unavailable), options)).rejects.toBe(
      unavailable,
    );
  });
});
