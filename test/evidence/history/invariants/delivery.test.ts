import { expect, it } from 'vitest';
import { textOf } from '../facts.js';
import { lifetimesOf } from '../lifetimes.js';
import { type Change, type Entry, operationsOf } from '../record.js';
import { queueHistory } from '../synthetic/queue-history.js';
import type { SyntheticHistory } from '../synthetic/history-builder.js';
import { checkDelivery } from './delivery.js';

function problems({ entries, changes }: SyntheticHistory): string[] {
  const operations = operationsOf(entries);
  const evidence = {
    namespace: 'conclave',
    queue: 'q',
    operations,
    lifetimes: lifetimesOf(changes),
    isDrained: true,
  };
  return checkDelivery(evidence).map(({ what }) => what);
}

function withoutChange(history: SyntheticHistory, predicate: (change: Change) => boolean): SyntheticHistory {
  const it = history.changes.findIndex(predicate);
  expect(it).toBeGreaterThanOrEqual(0);
  return { ...history, changes: history.changes.toSpliced(it, 1) };
}

/** Returns the ids of the calls of one kind for one job. */
function idsOf(history: SyntheticHistory, call: string, job: string): string[] {
  return operationsOf(history.entries)
    .filter((each) => each.call === call && (each.input['id'] ?? each.output['id']) === job)
    .map(({ id }) => id);
}

function changed(history: SyntheticHistory, change: (entry: Entry) => Entry | undefined): SyntheticHistory {
  return { ...history, entries: history.entries.flatMap((entry) => change(entry) ?? []) };
}

const job7 = 'conclave/queue/q/job/j7';

it('accepts correct histories', () => {
  for (let seed = 1; seed <= 10; seed++) {
    expect(problems(queueHistory({ seed, jobs: 60 }))).toEqual([]);
    expect(problems(queueHistory({ seed, jobs: 60, unknown: 0.1, losses: 0.1 }))).toEqual([]);
  }
});

it('detects an enqueued job that is not stored', () => {
  const history = queueHistory({ seed: 1, jobs: 20 });
  const lost = {
    ...history,
    changes: history.changes.filter(({ key }) => !key.startsWith('conclave/queue/q/') || !key.includes('j7')),
  };
  expect(problems(lost)).toContain('j7 was enqueued, and is not stored');
});

it('detects a job that is deleted without an acknowledgment', () => {
  const history = queueHistory({ seed: 1, jobs: 20 });
  const ids = new Set(idsOf(history, 'ack', 'j7'));
  const undone = changed(history, (entry) => ('id' in entry && ids.has(entry.id) ? undefined : entry));
  expect(problems(undone)).toEqual([
    expect.stringMatching(/^j7 was deleted at revision \d+ without an ack$/),
  ]);
});

it('detects a job that remains after the queue is drained', () => {
  const history = queueHistory({ seed: 1, jobs: 20 });
  const left = withoutChange(history, ({ key, type }) => key === job7 && type === 'delete');
  expect(problems(left)).toContain('j7 is left over');
});

it('detects a job that no client enqueued', () => {
  const history = queueHistory({ seed: 1, jobs: 20 });
  const ids = new Set(idsOf(history, 'enqueue', 'j7'));
  const phantom = changed(history, (entry) => ('id' in entry && ids.has(entry.id) ? undefined : entry));
  expect(problems(phantom)).toEqual(['no client enqueued j7']);
});

it('detects a job that is stored twice', () => {
  const history = queueHistory({ seed: 1, jobs: 20 });
  const put = history.changes.find(({ key }) => key === job7)!;
  const revision = history.changes.at(-1)!.revision + 1;
  const again = [put, { ...put, type: 'delete' as const }].map((each, i) => ({
    ...each,
    revision: revision + i,
  }));
  expect(problems({ ...history, changes: [...history.changes, ...again] })).toContain(
    'j7 was stored 2 times, with 1 calls that did so and 0 that may have',
  );
});

it('detects a delivery whose token matches no claim', () => {
  const history = queueHistory({ seed: 1, jobs: 20 });
  const [id] = idsOf(history, 'receive', 'j7');
  const corrupted = changed(history, (entry) =>
    entry.kind === 'return' && entry.id === id ? { ...entry, output: { ...entry.output, token: 1 } } : entry,
  );
  expect(problems(corrupted)).toEqual([
    expect.stringMatching(/^j7 was delivered to w\d under token 1, which matches no claim$/),
  ]);
});

it('detects a delivery that two workers receive', () => {
  const history = queueHistory({ seed: 1, jobs: 20 });
  const [id] = idsOf(history, 'receive', 'j7');
  const { output } = operationsOf(history.entries).find((each) => each.id === id)!;
  const entries: Entry[] = [
    ...history.entries,
    { kind: 'invoke', at: 900, client: 'w9', id: 'x', call: 'receive', on: 'q', input: {} },
    { kind: 'return', at: 901, id: 'x', outcome: 'ok', output },
  ];
  expect(problems({ ...history, entries })).toEqual([expect.stringMatching(/^j7 was delivered twice/)]);
});

it('detects a second confirmed acknowledgment, from a worker that did not finish the job', () => {
  const history = queueHistory({ seed: 1, jobs: 20 });
  const entries: Entry[] = [
    ...history.entries,
    { kind: 'invoke', at: 900, client: 'w9', id: 'x', call: 'ack', on: 'q', input: { id: 'j7', token: 2 } },
    { kind: 'return', at: 901, id: 'x', outcome: 'ok', output: {} },
  ];
  expect(problems({ ...history, entries })).toEqual([
    'j7 was acknowledged 2 times',
    'j7 was acknowledged under token 2, which did not complete it',
  ]);
});

it('detects a job that two workers claim concurrently, or that is redelivered without a reason', () => {
  const history = queueHistory({ seed: 2, jobs: 40 });
  const [again] = operationsOf(history.entries).filter(({ output }) => output['attempt'] === 2);
  const id = textOf(again!.output, 'id');
  const isClaim = ({ key }: Change): boolean => key.startsWith(`conclave/queue/q/active/${id}/`);

  const kept = withoutChange(history, (change) => isClaim(change) && change.type === 'delete');
  expect(problems(kept)).toEqual([expect.stringMatching(/^\w+ was claimed concurrently/)]);

  const nacks = new Set(idsOf(history, 'nack', id));
  const silent = changed(history, (entry) => ('id' in entry && nacks.has(entry.id) ? undefined : entry));
  expect(problems(silent)).toContainEqual(expect.stringMatching(/^\w+ was claimed again without a reason/));

  // Turn the nack into an acknowledgment that never reached etcd.
  const unanswered = changed(history, (entry) => {
    if (!('id' in entry) || !nacks.has(entry.id)) return entry;
    return entry.kind === 'invoke' ? { ...entry, call: 'ack' } : { ...entry, outcome: 'unknown' };
  });
  expect(problems(unanswered)).toEqual([]);
});
