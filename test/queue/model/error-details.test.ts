import { describe, expect, it } from 'vitest';
import { FailJob, type FailedAttempt, prefix } from '../../../src/index.js';
import { errorDetailLines } from '../../../src/base/format.js';
import { packError, unpackError } from '../../../src/queue/worker/processes/packed-error.js';
import { World } from '../../../src/testing/index.js';

const refused = Object.assign(new Error('connect failed'), { code: 'ECONNREFUSED' });
const fetchFailed = new TypeError('fetch failed', {
  cause: new AggregateError([refused, new Error('second')]),
});
const causes = [{ error: 'AggregateError: ' }, { error: 'Error: connect failed', code: 'ECONNREFUSED' }];
const viaChild = (error: unknown): unknown => unpackError(structuredClone(packError(error)));

/** Runs a job whose handler throws these errors in turn, and returns its history and stored size. */
async function failWith(...thrown: unknown[]): Promise<{ errors: readonly FailedAttempt[]; bytes: number }> {
  await using world = await World.open();
  const queue = (await world.client()).queue('q', {
    attempts: thrown.length,
    backoff: { minMs: 0, maxMs: 0 },
  });
  await queue.enqueue(0, { id: 'a' });
  const stop = new AbortController();
  const handler = ({ attempt }: { attempt: number }): Promise<void> => Promise.reject(thrown[attempt - 1]);
  const working = queue.work(handler, { signal: stop.signal, onError: () => {} });
  await world.run(queue.waitFor('a'));
  stop.abort();
  await world.run(working);
  const { kvs } = await world.store.get(prefix('conclave/queue/q/dead/'));
  return { errors: (await queue.deadLetters.get('a'))!.errors, bytes: kvs[0]!.value.length };
}

describe('the details of a failed attempt', () => {
  it.each([fetchFailed, viaChild(fetchFailed)])('include the causes and the latest stack', async (error) => {
    const [first, last] = (await failWith(refused, error)).errors;

    expect(first).toEqual({
      attempt: 1,
      failedAt: first!.failedAt,
      error: 'Error: connect failed',
      code: 'ECONNREFUSED',
    });
    expect(last).toMatchObject({ error: 'TypeError: fetch failed', causes });
    expect(errorDetailLines(last!).slice(1, 3)).toEqual([
      'caused by: Error: connect failed (ECONNREFUSED)',
      expect.stringMatching(/^at .*error-details/),
    ]);
  });

  it('include the causes of the reason of a FailJob, without repeating the reason', async () => {
    expect((await failWith(new FailJob(fetchFailed))).errors[0]?.causes).toEqual(causes);
  });

  it('are not truncated within a surrogate pair', async () => {
    const [failure] = (await failWith(new Error('😀'.repeat(1_000)))).errors;

    expect(failure?.error).toMatch(/^Error: (😀)+\.{3}$/u);
  });

  it('survive a cycle, a getter that throws and an inherited code', async () => {
    const error = new Error('outer');
    error.cause = Object.assign(new DOMException('inner', 'TimeoutError'), { cause: error });
    Object.defineProperty(error, 'code', { get: (): unknown => JSON.parse('{') });

    for (const thrown of [error, viaChild(error)]) {
      const [failure] = (await failWith(thrown)).errors;
      expect(failure).toMatchObject({ error: 'Error: outer' });
      expect(failure?.causes?.[0]).toEqual({ error: 'TimeoutError: inner', code: '23' });
    }
  });

  it('keep a record under 40 kB', async () => {
    const text = '\u0001'.repeat(5_000);
    const huge = (cause?: unknown): Error =>
      Object.assign(new Error(text, { cause }), { code: text, stack: `\n    at ${text}` });
    const error = Array.from({ length: 20 }).reduce<Error>((cause) => huge(cause), huge());

    expect((await failWith(error, error, error, error)).bytes).toBeLessThan(39_000);
  });
});
