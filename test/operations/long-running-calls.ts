import { type Conclave, prefix } from '../../src/index.js';
import { relayOutbox } from '../../src/integrations/outbox/index.js';
import { untilAborted } from '../../src/base/cancellation.js';

interface Hooks {
  /** Called whenever the call does some work. */
  readonly onProgress: () => void;
  readonly onError: (error: unknown) => void;
}

export interface LongRunningCall {
  /** Watches have no `onError`, and throw a final error into the loop that reads them. */
  readonly kind: 'loop' | 'member' | 'watch';
  readonly start: (client: Conclave, name: string, hooks: Hooks) => Promise<unknown>;
  /** Gives the call something to do, from another client. */
  readonly trigger?: (operator: Conclave, name: string) => Promise<unknown>;
}

let changes = 0;
const rate = { max: 1_000, perMs: 1_000 };

const enqueue = (operator: Conclave, name: string) => operator.queue(name).enqueue(1, { group: 'g' });

const worker = (queueOptions: object, options: object): LongRunningCall => ({
  kind: 'loop',
  start: (client, name, { onProgress, onError }) =>
    client.queue(name, queueOptions).work(onProgress, { concurrency: 4, ...options, onError }),
  trigger: enqueue,
});

const watch = (
  open: (client: Conclave, name: string) => AsyncIterable<unknown>,
  trigger: NonNullable<LongRunningCall['trigger']>,
): LongRunningCall => ({
  kind: 'watch',
  start: async (client, name, { onProgress }) => {
    const items = open(client, name)[Symbol.asyncIterator]();
    while (!(await items.next()).done) onProgress();
  },
  trigger,
});

/** Every call that runs until it is stopped. */
export const longRunningCalls: Readonly<Record<string, LongRunningCall>> = {
  work: worker({}, {}),
  'work with prefetch': worker({}, { prefetch: 8 }),
  'work with limits': worker({ maxRunning: 2, groupRate: rate }, { rate }),
  'work on delayed jobs': {
    ...worker({}, {}),
    trigger: (operator, name) => operator.queue(name).enqueue(1, { delayMs: 100 }),
  },
  workBatches: {
    kind: 'loop',
    start: (client, name, { onProgress, onError }) =>
      client.queue(name).workBatches(onProgress, { maxBatchSize: 4, onError }),
    trigger: enqueue,
  },
  lead: {
    kind: 'loop',
    start: (client, name, { onProgress, onError }) => client.election(name).lead(onProgress, { onError }),
  },
  shards: {
    kind: 'loop',
    start: (client, name, { onProgress, onError }) =>
      client.group(name).shards(4).run(onProgress, { onError }),
  },
  relayOutbox: {
    kind: 'loop',
    start: (client, name, { onProgress, onError }) => {
      let reads = 0;
      const read = () => Promise.resolve(reads++ % 4 === 0 ? [{ id: reads, value: 1 }] : []);
      const remove = () => Promise.resolve().then(onProgress);
      return relayOutbox({ queue: client.queue(name), name, read, remove, onError, pollMs: 200 });
    },
  },
  join: {
    kind: 'member',
    start: async (client, name, { onProgress }) => {
      // Its own session, so that revoking it does not disturb the other calls.
      const member = await client.inNamespace(client.namespace).group(name).join('');
      const observe = async () => {
        for await (const { joined } of client.group(name).watch()) if (joined.length > 0) onProgress();
      };
      observe().catch(() => {}); // only the membership is under test
      await untilAborted(member.signal);
      throw member.signal.reason;
    },
    trigger: async (operator, name) => {
      const { kvs } = await operator.store.get(prefix(`${operator.namespace}/group/${name}/`));
      for (const { lease } of kvs) await operator.store.lease.revoke(lease);
    },
  },
  'group.watch': watch(
    (client, name) => client.group(name).watch(),
    async (operator, name) => (await operator.group(name).join('')).leave(),
  ),
  'election.observe': watch(
    (client, name) => client.election(name).observe(),
    async (operator, name) => (await operator.election(name).campaign('')).resign(),
  ),
  'counter.observe': watch(
    (client, name) => client.counter(name).observe(),
    (operator, name) => operator.counter(name).add(1),
  ),
  'queue.events': watch((client, name) => client.queue(name).events(), enqueue),
  'config.changes': watch(
    (client, name) => client.config(name, { fallback: '' }).changes(),
    (operator, name) => operator.config(name).set(String(++changes), { force: true }),
  ),
  'store.watch': watch(
    (client, name) => client.store.watch(`${client.namespace}/counter/${name}`),
    (operator, name) => operator.counter(name).add(1),
  ),
};

export interface StartedCall {
  readonly name: string;
  progress: number;
  readonly reported: unknown[];
  ended: unknown;
}

/** Starts a call, and records what its application sees. */
export function startCall(client: Conclave, name: string): StartedCall {
  const seen: StartedCall = { name, progress: 0, reported: [], ended: undefined };
  const hooks: Hooks = {
    onProgress: () => void (seen.progress += 1),
    onError: (error) => seen.reported.push(error),
  };
  longRunningCalls[name]!.start(client, name, hooks).then(
    () => (seen.ended = 'resolved'),
    (error: unknown) => (seen.ended = error),
  );
  return seen;
}
