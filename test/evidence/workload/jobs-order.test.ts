import { expect, it } from 'vitest';
import type { Life } from '../history/lives.js';
import type { Entry, Operation } from '../history/record.js';
import type { JobsEvidence } from './jobs-judge.js';
import { judgeOrder } from './jobs-order.js';

/** The start time on a machine that has been up for about half a day. */
const begin = 50_000_000;

/** Builds the history of a job that is enqueued with a delay of one second and becomes ready after `ms`. */
function delayedFor(ms: number, clockDrift?: number): JobsEvidence {
  const first: Entry = { kind: 'note', at: begin, client: 'c', what: '', on: '', facts: {} };
  const at = begin + 10_000;
  const input = { id: 't', tag: 't', delayMs: 1_000 };
  const put: Operation = {
    ...{ client: 'c', id: '1', call: 'enqueue', on: 'q', input, invokedAt: at, returnedAt: at + 1 },
    ...{ outcome: 'ok', output: { id: 't', created: true }, error: undefined },
  };
  const body: Life = {
    ...{ key: 'n/queue/q/job/t', lease: '0', createRevision: 2, createdAt: at },
    ...{ deleteRevision: Infinity, deletedAt: Infinity, forms: [] },
  };
  const wall = 1_700_000_000_000;
  const delayed: Life = {
    ...{ ...body, key: `n/queue/q/delayed/${(wall + 1_000).toString(16)}/t` },
    ...{ deleteRevision: 3, deletedAt: at + ms },
  };
  return {
    ...{ entries: [first], changes: [], namespace: 'n', ttlMs: 1_000, operations: [put] },
    ...{
      queue: 'q',
      keepMs: 0,
      attempts: 3,
      maxCrashes: 3,
      maxRunning: Infinity,
      pauses: [],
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
          isBack: false,
          cancelledAt: undefined,
        },
        places: [{ kind: 'delayed', life: delayed }],
      },
    ],
  };
}

it('detects a delayed job that is ready too early, regardless of the uptime of the machine', () => {
  expect(judgeOrder(delayedFor(900, 0)).map(({ rule }) => rule)).toEqual(['I5 delay']);
  expect(judgeOrder(delayedFor(1_000, 0))).toEqual([]);
});

it('allows for the clock drift since the start of the run', () => {
  expect(judgeOrder(delayedFor(0)).length).toBe(0);
  expect(judgeOrder(delayedFor(0, 0.05)).length).toBe(1);
});

it('detects a delayed job that is still not ready long after its due time', () => {
  expect(judgeOrder(delayedFor(20_000, 0)).map(({ rule }) => rule)).toEqual(['I9']);
});

it('detects a worker that waits while a job is ready, but ignores a crashed worker', () => {
  const { jobs, ...rest } = delayedFor(1_000);
  const [job] = jobs;
  const place = { kind: 'ready' as const, life: { ...job!.body, createdAt: begin + 20_000 } };
  const receive = (outcome: Operation['outcome'], returnedAt: number): Operation => ({
    ...{ client: 'w', id: '2', call: 'receive', on: 'q', input: {}, invokedAt: begin, returnedAt },
    ...{ outcome, output: {}, error: undefined },
  });
  const judged = (...operations: Operation[]): string[] =>
    judgeOrder({ ...rest, jobs: [{ ...job!, places: [place] }], operations }).map(({ rule }) => rule);
  expect(judged(receive('ok', begin + 30_000))).toEqual(['I9']);
  expect(judged(receive('ok', begin + 21_000))).toEqual([]);
  expect(judged(receive('unknown', Infinity))).toEqual([]);
});
