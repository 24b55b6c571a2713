// The queue benchmark adapter for a version of Conclave.

/** @param {typeof import('conclave').connect} connect */
export async function openWith(connect, address, name, { keepRecent } = {}) {
  // With a long TTL, a briefly stalled process keeps its jobs, as it does with the other libraries.
  const timeouts = { dialTimeoutMs: 20_000, sessionTtlMs: 60_000 };
  const conclave = await connect({ endpoints: address.split(','), ...timeouts });
  const queue = conclave.queue(name, { ...(keepRecent && { keepRecent }) });
  const mutex = conclave.mutex(name);
  return {
    enqueue: (job) => queue.enqueue(job),
    enqueueAll: (jobs) => queue.enqueueAll(jobs.map((value) => ({ value }))),
    work(handle, { concurrency, prefetch, isBatched }) {
      const stop = new AbortController();
      const options = { signal: stop.signal, onError: console.error };
      const one = ({ value }) => handle(value);
      const all = async (deliveries) => void (await Promise.all(deliveries.map(one)));
      const working = isBatched
        ? queue.workBatches(all, { ...options, maxBatchSize: concurrency, maxWaitMs: 0, concurrency: 1 })
        : queue.work(one, { ...options, concurrency, ...(prefetch && { prefetch }) });
      return async () => {
        stop.abort();
        await working;
      };
    },
    async lockAndUnlock() {
      const hold = await mutex.acquire();
      await hold.release();
    },
    async unfinished() {
      const { ready, delayed, running, dead } = await queue.inspect();
      return ready + delayed + running.length + dead;
    },
    close: () => conclave.close(),
  };
}
