// The queue benchmark adapter for Conclave. Concurrent calls are batched automatically, so there is no
// batched variant.
import { connect } from 'conclave';

export async function open(address) {
  // With a long TTL, a briefly stalled process keeps its jobs, as it does with the other libraries.
  const patience = { dialTimeoutMs: 20_000, sessionTtlMs: 60_000 };
  const conclave = await connect({ endpoints: [address], ...patience });
  const queue = conclave.queue('jobs');
  return {
    put: (job) => queue.enqueue(job),
    putAll: (jobs) => queue.enqueueAll(jobs.map((value) => ({ value }))),
    work(handle, { atATime }) {
      const stop = new AbortController();
      const options = { concurrency: atATime, signal: stop.signal, onError: console.error };
      const working = queue.work(({ value }) => handle(value), options);
      return async () => {
        stop.abort();
        await working;
      };
    },
    async unfinished() {
      const { ready, delayed, running, dead } = await queue.inspect();
      return ready + delayed + running.length + dead;
    },
    close: () => conclave.close(),
  };
}
