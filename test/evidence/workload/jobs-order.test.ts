import { expect, it } from 'vitest';
import { InjectedFaults, nemesis } from '../history/injected-faults.js';
import type { Lifetime } from '../history/lifetimes.js';
import type { Entry, Operation } from '../history/record.js';
import type { JobsEvidence } from './check-jobs.js';
import { checkOrder } from './jobs-order.js';

/** The start time on a machine that has been up for about half a day. */
const startedAt = 50_000_000;

/** Builds the history of a job that is enqueued with a delay of one second and becomes ready after `ms`. */
function delayedFor(ms: number, clockDrift?: number): JobsEvidence {
  const first: Entry = { kind: 'note', at: startedAt, client: 'c', what: '', on: '', facts: {} };
  const at = startedAt + 10_000;
  const input = { id: 't', tag: 't', delayMs: 1_000 };
  const enqueueCall: Operation = {
    ...{ client: 'c', id: '1', call: 'enqueue', on: 'q', input, invokedAt: at, returnedAt: at + 1 },
    ...{ outcome: 'ok', output: { id: 't', created: true }, error: undefined },
  };
  const body: Lifetime = {
    ...{ key: 'n/queue/q/job/t', lease: '0', createRevision: 2, createdAt: at },
    ...{ deleteRevision: Infinity, deletedAt: Infinity, versions: [] },
  };
  const wall = 1_700_000_000_000;
  const delayed: Lifetime = {
    ...{ ...body, key: `n/queue/q/delayed/${(wall + 1_000).toString(16)}/t` },
    ...{ deleteRevision: 3, deletedAt: at + ms },
  };
  return {
    ...{ entries: [first], changes: [], namespace: 'n', ttlMs: 1_000, operations: [enqueueCall] },
    ...{
      queue: 'q',
      keepMs: 0,
      attempts: 3,
      maxCrashes: 3,
      maxRunning: Infinity,
      groupConcurrency: 1,
      strictGroupOrder: false,
      pauses: [],
      faults: new InjectedFaults([]),
      ...(clockDrift !== undefined && { clockDrift }),
    },
    jobs: [
      {
        ...{
          id: 't',
          tag: 't',
          body,
          content: { enqueuedAt: wall },
          claims: [],
          remembered: undefined,
          ended: undefined,
          hasFreeId: false,
          isRetriedDeadLetter: false,
          cancelledAt: undefined,
        },
        phases: [{ kind: 'delayed', lifetime: delayed }],
      },
    ],
  };
}

it('detects a delayed job that is ready too early, regardless of the uptime of the machine', () => {
  expect(checkOrder(delayedFor(900, 0)).map(({ rule }) => rule)).toEqual(['I5 delay']);
  expect(checkOrder(delayedFor(1_000, 0))).toEqual([]);
});

it('allows for the clock drift since the start of the run', () => {
  expect(checkOrder(delayedFor(0)).length).toBe(0);
  expect(checkOrder(delayedFor(0, 0.05)).length).toBe(1);
});

it('detects a delayed job that is still not ready long after its due time', () => {
  expect(checkOrder(delayedFor(20_000, 0)).map(({ rule }) => rule)).toEqual(['I9']);
});

it('accepts a punctual job after a clock jump of unknown size', () => {
  const jump: Entry = { kind: 'note', at: startedAt, client: nemesis, what: 'jumpWall', on: '', facts: {} };
  const faults = new InjectedFaults([jump]);
  expect(checkOrder({ ...delayedFor(1_000, 0), faults })).toEqual([]);
});

it('detects a worker that waits while a job is ready, but ignores a crashed worker', () => {
  const { jobs, ...rest } = delayedFor(1_000);
  const [job] = jobs;
  const phase = { kind: 'ready' as const, lifetime: { ...job!.body, createdAt: startedAt + 20_000 } };
  const receive = (outcome: Operation['outcome'], returnedAt: number): Operation => ({
    ...{ client: 'w', id: '2', call: 'receive', on: 'q', input: {}, invokedAt: startedAt, returnedAt },
    ...{ outcome, output: {}, error: undefined },
  });
  const checked = (...operations: Operation[]): string[] =>
    checkOrder({ ...rest, jobs: [{ ...job!, phases: [phase] }], operations }).map(({ rule }) => rule);
  expect(checked(receive('ok', startedAt + 30_000))).toEqual(['I9']);
  expect(checked(receive('ok', startedAt + 21_000))).toEqual([]);
  expect(checked(receive('unknown', Infinity))).toEqual([]);
});
