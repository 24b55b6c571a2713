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
          putOf('rate/1-2', { holder: { name }, keepMs: 300 }, 4),
        ],
        [{ at: 1, client: 'closing', what: 'close' }, working, startAt(freeUntil)],
        { rate: { max: 1, perMs: 300 } },
      );

    expect(rulesWithTicketOf('closing', 1_000)).toEqual([]);
    expect(rulesWithTicketOf('closing', 1_100)).toEqual(['progress']);
    expect(rulesWithTicketOf('running', 200)).toEqual(['progress']);
  });

  describe('under a rate', () => {
    const job = putOf('ready/0/1-0/j', {});
    const limits = { rate: { max: 4, perMs: 1_000 } };
    const ticketOf = (name: string, weight: number): Change =>
      putOf('rate/1-1', { holder: { name }, weight, keepMs: 1_000 }, 2);
    const crash: ProgressEvent = { at: 1, client: 'gone', what: 'crash', forMs: 0 };
    /** Checks a start that comes `ms` late, long after the recovery from `event`. */
    const rulesIfLate = (ms: number, event: ProgressEvent, ...tickets: readonly Change[]): string[] =>
      checkMinute([job, ...tickets], [event, { ...working, at: 30_000 }, startAt(30_000 + ms)], limits);

    it.each(['failed request', 'stall', 'crash', 'outage'] as const)(
      'has the usual bound after a %s',
      (what) => {
        expect(rulesIfLate(80, { ...crash, what })).toEqual([]);
        expect(rulesIfLate(150, { ...crash, what })).toEqual(['progress']);
      },
    );

    it.each([
      ['gone', 4, 2_000],
      ['gone', 3, 0],
      ['running', 4, 200],
      ['running', 3, 0],
    ])('lets the ticket of a %s process with %i tokens delay a start by %i ms', (name, weight, ms) => {
      expect(rulesIfLate(ms + 80, crash, ticketOf(name, weight))).toEqual([]);
      expect(rulesIfLate(ms + 150, crash, ticketOf(name, weight))).toEqual(['progress']);
    });

    it('waits only one window and a half second for a ticket that was written by close', () => {
      const close: ProgressEvent = { at: 1, client: 'gone', what: 'close' };
      const tickets = [ticketOf('gone', 4), { ...ticketOf('gone', 4), at: 2, revision: 3 }];
      expect(rulesIfLate(1_580, close, ...tickets)).toEqual([]);
      expect(rulesIfLate(1_650, close, ...tickets)).toEqual(['progress']);
    });

    it('restarts the wait for a ticket only if the process that observed it has left', () => {
      const waiting = { ...putOf('rate/2-1', { holder: { name: 'observer' } }, 3), at: 30_000 };
      const deletion: Change = { ...waiting, type: 'delete', at: 31_000, revision: 5 };
      const changes = [job, ticketOf('gone', 4), waiting, deletion];
      const close: ProgressEvent = { at: 30_999, client: 'observer', what: 'close' };
      const rulesIfStartedAt = (at: number, ...events: readonly ProgressEvent[]): string[] =>
        checkMinute(changes, [crash, { ...working, at: 30_000 }, ...events, startAt(at)], limits);
      expect(rulesIfStartedAt(33_080, close)).toEqual([]);
      expect(rulesIfStartedAt(33_150, close)).toEqual(['progress']);
      expect(rulesIfStartedAt(32_150)).toEqual(['progress']);

      changes.push({ ...putOf('rate/3-1', { holder: { name: 'next' } }, 4), at: 30_300 });
      expect(rulesIfStartedAt(32_380, close)).toEqual([]);
      expect(rulesIfStartedAt(32_450, close)).toEqual(['progress']);
    });

    it('has the usual bound again once the ticket is deleted', () => {
      const ticket = ticketOf('gone', 4);
      const deletion: Change = { ...ticket, type: 'delete', at: 30_500, revision: 3 };
      expect(rulesIfLate(580, crash, ticket, deletion)).toEqual([]);
      expect(rulesIfLate(650, crash, ticket, deletion)).toEqual(['progress']);
    });
  });

  it('allows the recovery time of a crash after the exit of a denied process', () => {
    const denial: ProgressEvent = { at: 1, client: 'other', what: 'denial', forMs: 40_000 };
    const exit: ProgressEvent = { at: 20_000, client: 'other', what: 'exit' };
    const late = [{ ...working, at: 20_001 }, startAt(25_000)];
    expect(rulesBroken('ready/0/1-0/j', denial, exit, ...late)).toEqual([]);
    expect(rulesBroken('ready/0/1-0/j', exit, ...late)).toEqual(['progress']);
  });

  it('has the usual bound during a long stall of another process, once its session has expired', () => {
    const stall: ProgressEvent = { at: 1, client: 'other', what: 'stall', forMs: 40_000 };
    const rulesIfLate = (client: string): string[] =>
      rulesBroken('ready/0/1-0/j', { ...stall, client }, { ...working, at: 20_000 }, startAt(21_000));
    expect(rulesIfLate('other')).toEqual(['progress']);
    expect(rulesIfLate('c')).toEqual([]);
  });

  it.each([
    ['a member of the queue', 'absent', 40_000, []],
    ['a process that does not use the queue', 'member', 40_000, ['progress']],
    ['a member that has returned', 'absent', 1_000, ['progress']],
  ])('checks a start that may have waited for %s', (_, name, forMs, rules) => {
    const changes = [putOf('ready/0/1-0/j', {}), putOf('keepers/1-1', { holder: { name } }, 2)];
    const stall: ProgressEvent = { at: 1, client: 'absent', what: 'stall with thread', forMs };
    expect(checkMinute(changes, [stall, { ...working, at: 20_000 }, startAt(20_500)])).toEqual(rules);
  });

  it.each([
    [[1, 2], []],
    [[1], ['progress']],
  ])('checks a job with two crashes whose workers crashed under the claims %j', (claims, rules) => {
    const puts = claims.map((since) => ({
      ...putOf('active/j', { holder: { name: 'gone' }, since }, since),
      at: since,
    }));
    const changes: Change[] = [
      ...puts,
      { ...putOf('active/j', {}, 3), type: 'delete', at: 3 },
      { ...putOf('ready/0/1-0/j', { crashes: 2 }, 3), at: 3 },
    ];
    expect(checkMinute(changes, [{ at: 0, client: 'gone', what: 'crash', forMs: 0 }, working])).toEqual(
      rules,
    );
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
