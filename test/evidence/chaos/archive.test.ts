import { writeFileSync } from 'node:fs';
import { afterEach, describe, expect, it } from 'vitest';
import type { Change } from '../history/record.js';
import { Archive } from './archive.js';
import type { Trigger } from './client/protocol.js';
import { Probes } from './client/probes.js';
import { checkRun } from './check-run.js';
import { workloadNamed } from './loads.js';
import { register } from './loads/register.js';
import { maySoonReadStale } from './run.js';

describe('probe triggers', () => {
  it('fire once, on the nth pass after they were armed', () => {
    const hits: Trigger[] = [];
    const probes = new Probes((trigger) => hits.push(trigger));
    probes.pass('hold.granted');
    probes.arm({ probe: 'hold.granted', nth: 2, act: 'stop' });
    probes.pass('hold.granted');
    probes.pass('hold.release');
    expect(hits).toEqual([]);
    probes.pass('hold.granted');
    probes.pass('hold.granted');
    expect(hits).toEqual([{ probe: 'hold.granted', nth: 2, act: 'stop' }]);
  });

  it('are removed by disarm, except those that only report', () => {
    const hits: string[] = [];
    const probes = new Probes(({ act }) => hits.push(act));
    for (const act of ['stop', 'kill', 'report'] as const) probes.arm({ probe: 'use.write', nth: 1, act });
    probes.disarm();
    probes.pass('use.write');
    expect(hits).toEqual(['report']);
  });
});

describe('a fault', () => {
  it('can cause stale reads if it pauses a member, but not if it pauses a client', () => {
    const stale = ['a member stopped', 'the leader frozen', 'the disk of the leader stalled'];
    const fresh = ['a client stopped', 'the holder stopped', 'a client stopped at hold.granted'];
    expect([...stale, ...fresh].filter(maySoonReadStale)).toEqual(stale);
  });
});

describe('an archive', () => {
  const archives: Archive[] = [];
  const created = (): Archive => {
    const archive = Archive.create();
    archives.push(archive);
    return archive;
  };
  afterEach(() => {
    for (const archive of archives.splice(0)) archive.remove();
  });

  it('sorts entries by time, and skips the partial last line of a killed client', () => {
    const archive = created();
    const note = (at: number): string =>
      JSON.stringify({ kind: 'note', at, client: 'c', what: 'w', on: '', facts: {} });
    writeFileSync(archive.historyOf('c0.0'), `${note(3)}\n${note(5)}\n{"kind":"no`);
    writeFileSync(archive.historyOf('c1.0'), `${note(4)}\n`);
    expect(archive.entries().map(({ at }) => at)).toEqual([3, 4, 5]);
  });

  it('can be rechecked, which detects a gap in the recorded history', () => {
    const archive = created();
    const put = (revision: number): Change => ({
      ...{ revision, at: revision, type: 'put', key: 'k', value: '' },
      ...{ createRevision: 2, version: revision - 1, lease: '0' },
    });
    const facts = { workload: 'register', namespace: 'conclave', ttlMs: 2_000, options: {}, schedule: [] };
    const rulesOf = (): string[] => checkRun(register, archive.read().evidence).map(({ rule }) => rule);
    archive.write(facts, [put(2), put(3)], [], '');
    expect(rulesOf()).toEqual([]);
    archive.write(facts, [put(2), put(4)], [], '');
    expect(rulesOf()).toContain('replay');
  });

  it('allows for a stall of the recorder when it is rechecked', () => {
    const archive = created();
    const facts = { workload: 'register', namespace: 'conclave', ttlMs: 2_000, options: {}, schedule: [] };
    archive.write({ ...facts, stallMs: 3_000 }, [], [], '');
    expect(archive.read().evidence.lagMs).toBe(4_000);
  });

  it('keeps the original violations, because a recheck cannot reproduce all of them', () => {
    const archive = created();
    const facts = { workload: 'register', namespace: 'conclave', ttlMs: 2_000, options: {}, schedule: [] };
    const found = [{ rule: 'liveness', what: 'c0.0 did not complete a round' }];
    archive.write(facts, [], found, '');
    expect(archive.read().violations).toEqual(found);
  });
});

it('finds a workload by name in either folder, and rejects an unknown name', async () => {
  for (const name of ['mutex', 'register', 'unfenced-register'])
    expect((await workloadNamed(name)).name).toBe(name);
  await expect(workloadNamed('none')).rejects.toThrow(RangeError);
});
