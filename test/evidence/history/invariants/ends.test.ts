import { describe, expect, it } from 'vitest';
import { type Lifetime, lifetimesOf } from '../lifetimes.js';
import { mutex } from '../lock-kinds.js';
import { type Entry, type Note, notesOf, operationsOf } from '../record.js';
import { lockHistory } from '../synthetic/lock-history.js';
import { HistoryBuilder } from '../synthetic/history-builder.js';
import { checkLosses } from './losses.js';
import { checkLeftovers } from './leftovers.js';
import { checkWitness } from './tokens.js';

const { entries, changes } = lockHistory({
  seed: 7,
  kind: mutex,
  ticketPrefix: 'conclave/lock/it/',
  rounds: 60,
  clients: 4,
  losses: 0.4,
});
const lifetimes = lifetimesOf(changes);
const boundMs = 10;

describe('I10', () => {
  const losses = (all: readonly Entry[], bounds = {}): string[] =>
    checkLosses(all, lifetimes, { boundMs, ...bounds }).map(({ what }) => what);
  const released = new Set(
    operationsOf(entries)
      .filter(({ call }) => call === 'release')
      .map(({ input }) => input['key']),
  );
  // A loss of a hold that was never released, so this notification is the only way the holder could learn of
  // it.
  const note = notesOf(entries).find(({ facts }) => !released.has(facts['key']))!;

  it('accepts a correct history', () => {
    expect(notesOf(entries).length).toBeGreaterThan(5);
    expect(losses(entries)).toEqual([]);
  });

  it('detects a loss that was not reported', () => {
    const silent = entries.filter((entry) => entry !== note);
    expect(losses(silent)).toEqual([
      expect.stringMatching(/^c\d .* lost its hold at .*, and was not notified$/),
    ]);
    // There is no violation if the client had exited, or if the last fault came later.
    expect(losses(silent, { endedAt: () => note.at })).toEqual([]);
    expect(
      losses(
        entries.map((each) => (each === note ? late(90) : each)),
        { healedAt: note.at + 85 },
      ),
    ).toEqual([]);
  });

  function late(ms: number): Note {
    return { ...note, at: note.at + ms };
  }

  it('detects a loss that was reported late', () => {
    const delayed = entries.map((entry) => (entry === note ? late(90) : entry));
    expect(losses(delayed)).toEqual([expect.stringMatching(/lost its hold at .*, and was notified at/)]);
  });

  it('detects a loss that was reported twice', () => {
    expect(losses([...entries, note])).toEqual([expect.stringMatching(/was notified 2 times/)]);
  });

  it('detects a loss reported for a hold that was released or never acquired', () => {
    const release = operationsOf(entries).find(
      ({ call, outcome }) => call === 'release' && outcome === 'ok',
    )!;
    const corrupted = { ...note, at: release.returnedAt + 1, facts: release.input };
    expect(losses([...entries, corrupted])).toEqual([expect.stringMatching(/after its release at/)]);
    expect(losses([...entries, { ...note, facts: { key: 'k' } }])).toEqual([
      expect.stringMatching(/which it never held/),
    ]);
  });

  it('accepts the loss of an exchanged hold during the acquire that fails with HOLD_LOST', () => {
    const { client } = note;
    const facts = { key: 'exchanged' };
    const at = 100_000;
    const exchange: Entry[] = [
      { kind: 'invoke', at, client, id: 'x', call: 'acquire', on: 'it', input: {} },
      { ...note, at: at + 1, facts },
      { kind: 'return', at: at + 2, id: 'x', outcome: 'no', output: {}, error: 'HOLD_LOST' },
    ];
    expect(losses([...entries, ...exchange])).toEqual([]);
    expect(losses([...entries, { ...note, at: at + 3, facts }, ...exchange])).toHaveLength(1);
  });
});

describe('I10, for a hold that was exchanged for another', () => {
  const grant = (client: string, key: string, token: number, at: number): Entry[] => [
    { kind: 'invoke', at, client, id: `${token}`, call: 'acquire', on: 'it', input: {} },
    { kind: 'return', at: at + 1, id: `${token}`, outcome: 'ok', output: { key, token } },
  ];
  const ticket = (key: string, createRevision: number, deleteRevision: number): Lifetime => {
    const [createdAt, deletedAt] = [createRevision * 10, deleteRevision * 10];
    return { key, lease: '00a', createRevision, createdAt, deleteRevision, deletedAt, versions: [] };
  };
  const exchanged = [ticket('r', 2, 3), ticket('w', 3, Infinity)];
  const losses = (client: string): number =>
    checkLosses([...grant('a', 'r', 2, 20), ...grant(client, 'w', 3, 30)], exchanged, { boundMs }).length;

  it('does not count the old hold as lost, unless the new one belongs to another client', () => {
    expect(losses('a')).toBe(0);
    expect(losses('b')).toBe(1);
  });
});

describe('I8', () => {
  it('accepts leftover settings, job results and keys outside the namespace', () => {
    const builder = new HistoryBuilder(1);
    builder.put('conclave/semaphore/s/limit', '3');
    builder.put('app/it', 'x');
    builder.put('conclave/queue/q/result/j', '{}', '00b');
    builder.put('conclave/lock/it/a-1', '{}', '00a');
    builder.delete('conclave/lock/it/a-1');
    expect(checkLeftovers({ namespace: 'conclave', lifetimes: lifetimesOf(builder.changes) })).toEqual([]);
  });

  it('detects a leftover ticket, leased setting, marker or lease', () => {
    const builder = new HistoryBuilder(1);
    builder.put('conclave/lock/it/a-1', '{}', '00a');
    builder.put('conclave/gate/g', '{}', '00a');
    builder.put('conclave/delay/x', '{}');
    const left = checkLeftovers({
      namespace: 'conclave',
      lifetimes: lifetimesOf(builder.changes),
      leases: ['00a'],
    });
    expect(left.map(({ what }) => what)).toEqual([
      'conclave/lock/it/a-1, put at revision 2, is still there',
      'conclave/gate/g, put at revision 3, is still there',
      'conclave/delay/x, put at revision 4, is still there',
      'lease 00a is still there',
    ]);
  });
});

describe('the revision witness', () => {
  it('accepts revisions that agree with the order of the calls', () => {
    expect(checkWitness(operationsOf(entries))).toEqual([]);
  });

  it('detects a call that returns a revision from before it started', () => {
    const operations = operationsOf(entries);
    const write = operations.findLast(({ call, outcome }) => call === 'write' && outcome === 'ok')!;
    const corrupted = operations.map((each) =>
      each === write ? { ...each, output: { revision: 5 } } : each,
    );
    expect(checkWitness(corrupted)).toMatchObject([{ rule: 'revision witness' }]);
  });

  it('accepts an acquire that takes over an older ticket from another task', () => {
    const operations = operationsOf(entries);
    const last = operations.findLast(({ call, outcome }) => call === 'acquire' && outcome === 'ok')!;
    const late = operations.map((each) =>
      each === last ? { ...each, output: { ...(each.output as object), token: 1 } } : each,
    );
    expect(checkWitness(late)).toEqual([]);
  });
});
