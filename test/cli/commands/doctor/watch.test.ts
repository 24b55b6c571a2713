import { afterEach, expect, it, vi } from 'vitest';
import { checkHistory, checkPermissions } from '../../../../src/cli/commands/doctor/store.js';
import { CompactedError, type Conclave, type WatchOptions } from '../../../../src/index.js';

afterEach(() => vi.restoreAllMocks());

/** Fakes an etcd that responds to requests but never delivers a watch event. */
function withoutWatches(): Conclave {
  const header = { revision: 9n };
  const store = {
    lease: { grant: async () => ({ id: 1n }), revoke: async () => ({}) },
    put: async () => ({}),
    remove: async () => ({}),
    get: async (_key: string, { revision = 0n } = {}) => {
      if (revision > 0n) throw new CompactedError('compacted', 0n);
      return { header, kvs: [] };
    },
    watch: async function* (_key: string, { signal }: WatchOptions) {
      await new Promise((_, reject) =>
        signal?.addEventListener('abort', () => reject(signal.reason as Error)),
      );
      yield undefined;
    },
  };
  return { namespace: 'n', store } as unknown as Conclave;
}

it.each([checkPermissions, checkHistory])('%o times out if the watch delivers no events', async (check) => {
  const timeout = new AbortController();
  vi.spyOn(AbortSignal, 'timeout').mockReturnValue(timeout.signal);
  const checking = Promise.resolve(
    check({ conclave: withoutWatches(), reachable: [], hasLogin: false, sessionTtlMs: 15_000 }),
  );
  const failure = checking.catch((error: unknown) => error);
  await new Promise(setImmediate);
  timeout.abort(new DOMException('too long', 'TimeoutError'));
  expect(await failure).toMatchObject({ code: 'UNAVAILABLE' });
});
