import { describe, expect, it } from 'vitest';
import type { Change } from '../record.js';
import { checkProgress, type ProgressEvent } from './check-progress.js';
import { type Job, mayStart, type QueueView, type ScopeView } from './may-start.js';

describe('mayStart', () => {
  const waiting: Job = {
    state: 'held',
    dueAt: 0,
    expiresAt: Infinity,
    group: 'g',
    hasGroupSlot: false,
    after: [],
  };
  const running: Job = { ...waiting, state: 'running', group: 'busy', hasGroupSlot: true };
  const ready: Job = { ...running, state: 'ready', group: 'admitted' };
  type Changes = Partial<Record<'queue' | 'group', Partial<ScopeView>>>;
  const viewWith = ({ queue, group }: Changes): QueueView => ({
    unfinished: new Map(Object.entries({ running, ready })),
    completed: new Set(['completed']),
    reservedTokens: 0,
    limitsOf: (scope) => ({
      starts: [40, 90],
      ...(scope ? { concurrency: 1, ...group } : { concurrency: 2, ...queue }),
    }),
  });

  it.each<[string, boolean, Partial<Job>, Changes]>([
    ['a due job', true, { dueAt: 100 }, {}],
    ['a job that is not due', false, { dueAt: 101 }, {}],
    ['an expired job', false, { expiresAt: 99 }, {}],
    ['a paused queue', false, {}, { queue: { pausedUntil: Infinity } }],
    ['a paused group', false, {}, { group: { pausedUntil: 101 } }],
    ['a pause whose time has passed', true, {}, { group: { pausedUntil: 100 } }],
    ['a completed dependency', true, { after: [{ id: 'completed' }] }, {}],
    ['a running dependency', false, { after: [{ id: 'running', ifFailed: 'run' }] }, {}],
    ['a failed dependency', false, { after: [{ id: 'dead' }] }, {}],
    ['a dependency that may fail', true, { after: [{ id: 'dead', ifFailed: 'run' }] }, {}],
    ['a full group', false, { group: 'busy' }, {}],
    ['a group with room', true, { group: 'busy' }, { group: { concurrency: 2 } }],
    ['one of too many ready jobs', true, ready, {}],
    ['a queue at maxRunning', false, {}, { queue: { concurrency: 1 } }],
    ['an exhausted rate', false, {}, { queue: { rate: { max: 2, perMs: 61 } } }],
    ['a rate with a token', true, {}, { queue: { rate: { max: 2, perMs: 60 } } }],
    ['an exhausted group rate', false, {}, { group: { rate: { max: 2, perMs: 61 } } }],
  ])('for %s is %s', (_, expected, job, changes) => {
    expect(mayStart({ ...waiting, ...job }, viewWith(changes), 100)).toBe(expected);
  });
});

describe('checkProgress', () => {
  const worker = { client: 'c', queue: 'q', worker: 'w' };
  const working: ProgressEvent = { ...worker, at: 10, what: 'working', slots: 1, keepsJobsMs: 0 };
  const startAt = (at: number): ProgressEvent => ({ ...worker, at, what: 'handling', claims: ['other 1'] });

  const putOf = (key: string, value: object, revision = 1): Change => ({
    at: 0,
    revision,
    type: 'put',
    key: `n/queue/q/${key}`,
    value: JSON.stringify(value),
    createRevision: revision,
    version: 1,
    lease: '0',
  });

  function checkMinute(changes: readonly Change[], events: readonly ProgressEvent[], limits = {}): string[] {
    const history = {
      events,
      changes,
      forcedIds: new Set<string>(),
      changedIds: new Set<string>(),
      namespace: 'n',
      wallStart: 0,
      endedAt: 60_000,
      roundTripMs: 2,
      ttlMs: 10_000,
    };
    const queue = { name: 'q', groupConcurrency: 1, maxCrashes: 3, ...limits };
    return checkProgress(history, queue).map(({ rule }) => rule);
  }

  /** Checks a minute in which one job stays at `key`. */
  const rulesBroken = (key: string, ...events: readonly ProgressEvent[]): string[] =>
    checkMinute([putOf(key, { crashes: 2 })], events);

  const emptyPollAt = (at: number): ProgressEvent[] => [
    { ...working, at },
    { ...worker, at: at + 10, what: 'found nothing' },
    { ...worker, at: at + 11, what: 'stopping' },
  ];

  it.each(['ready/0/1-0/j', 'group/g/0/1-0/j', 'delayed/0000000000000005/j', 'held/j', 'active/j'])(
    'reports a job at %s only while a worker is free',
    (key) => {
      expect(rulesBroken(key, working, startAt(1_000))).toEqual(['progress']);
      expect(rulesBroken(key, working, startAt(30))).toEqual([]);
      expect(rulesBroken(key, working, { ...worker, at: 30, what: 'stopping' })).toEqual([]);
    },
  );

  it.each([
    ['failed request', 300, 1_000],
    ['unanswered request', 3_500, 7_000],
    ['crash', 10_000, 12_000],
    ['outage', 10_000, 13_000],
  ] as const)('after a %s, accepts a start at %i ms but not at %i ms', (what, inTime, late) => {
    const fault: ProgressEvent = { at: 20, client: 'other', what, forMs: 0 };
    expect(rulesBroken('ready/0/1-0/j', working, fault, startAt(inTime))).toEqual([]);
    expect(rulesBroken('ready/0/1-0/j', working, fault, startAt(late))).toEqual(['progress']);
  });

  it('gives the next run of a job that was canceled in a filling batch its own wait', () => {
    const claim = putOf('active/j', { holder: { name: 'c' } });
    const nextRun = putOf('held/j', { next: { value: {} } }, 2);
    const cancel = putOf('cancel/j', {}, 3);
    const rulesAfterDeleting = (deleted: readonly Change[], startedAt: number): string[] =>
      checkMinute(
        [
          claim,
          nextRun,
          cancel,
          ...deleted.map((put): Change => ({ ...put, type: 'delete', at: 300, revision: 4 })),
          { ...claim, at: 320, revision: 5 },
        ],
        [{ ...working, keepsJobsMs: 400 }, startAt(startedAt)],
      );

    expect(rulesAfterDeleting([claim, cancel], 620)).toEqual([]);
    expect(rulesAfterDeleting([claim, cancel], 820)).toEqual(['progress']);
    expect(rulesAfterDeleting([claim], 620)).toEqual(['progress']);
  });

  it('reports an empty poll only if the job had been due for longer than the bound', () => {
    const poll = emptyPollAt(500);
    expect(rulesBroken('delayed/0000000000000005/j', ...poll)).toEqual(['poll']);
    expect(rulesBroken('delayed/00000000000001f0/j', ...poll)).toEqual([]);
  });

  it('allows for the rate ticket of a closing process that has not exited yet', () => {
    const rulesWithTicketOf = (name: string, freeUntil: number): string[] =>
      checkMinute(
        [
          putOf('ready/0/1-0/j', {}),
          putOf('keepers/1-1', { holder: { name: 'closing' } }, 2),
          putOf('keepers/2-1', { holder: { name: 'running' } }, 3),
          putOf('rate/1-2', { holder: { name } }, 4),
        ],
        [{ at: 1, client: 'closing', what: 'close' }, working, startAt(freeUntil)],
        { rate: { max: 1, perMs: 300 } },
      );

    expect(rulesWithTicketOf('closing', 1_000)).toEqual([]);
    expect(rulesWithTicketOf('closing', 1_100)).toEqual(['progress']);
    expect(rulesWithTicketOf('running', 200)).toEqual(['progress']);
  });

  it('excuses an empty poll only while its process observes the rate ticket of an exited process', () => {
    const crash: ProgressEvent = { at: 1, client: 'exited', what: 'crash', forMs: 0 };
    const rulesWithTicketOf = (name: string, weight: number, ...pollsAt: readonly number[]): string[] =>
      checkMinute(
        [putOf('ready/0/1-0/j', {}), putOf('rate/1-1', { holder: { name }, weight }, 2)],
        [crash, ...pollsAt.flatMap(emptyPollAt)],
        { rate: { max: 4, perMs: 600 } },
      );

    expect(rulesWithTicketOf('exited', 4, 20_000, 21_300)).toEqual([]);
    expect(rulesWithTicketOf('exited', 4, 20_000, 21_500)).toEqual(['poll']);
    expect(rulesWithTicketOf('exited', 3, 20_000)).toEqual(['poll']);
    expect(rulesWithTicketOf('running', 4, 20_000)).toEqual(['poll']);
  });
});
