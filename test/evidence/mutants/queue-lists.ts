import type { Mutant } from './mutant.js';

export const queueListsMutants: readonly Mutant[] = [
  {
    name: 'queue lists: a mirror ignores a gap in the versions of its counters',
    file: 'src/queue/lists/mirror.ts',
    find: 'kv.version !== (previous?.version ?? 0n) + 1n',
    replace: 'false',
    simulation: { workload: 'lists-priority-queue', size: 'micro', rule: 'I5 order' },
  },
  {
    name: 'queue lists: a mirror does not count the events of a revision',
    file: 'src/queue/lists/mirror.ts',
    find: 'unseen !== 0',
    replace: 'false',
    test: { file: 'test/queue/lists/faults.test.ts', title: 'misses only the deletion of its run' },
  },
  {
    name: 'queue lists: a plan does not compare the turn',
    file: 'src/queue/lists/planner.ts',
    find: 'change.expect(turn.key, turn.modRevision);',
    replace: '',
    test: {
      file: 'test/queue/lists/planner.test.ts',
      title: 'start different jobs of a group',
    },
  },
  {
    name: 'queue lists: a plan does not compare the lists that it takes from',
    file: 'src/queue/lists/planner.ts',
    find: 'change.expect(key, modRevision); if (count < content.count)',
    replace: 'if (count < content.count)',
    test: {
      file: 'test/queue/lists/planner.test.ts',
      title: 'a plan from a stale view is refused or harmless',
    },
  },
  {
    name: 'queue lists: a guard ignores the pointer of its job',
    file: 'src/queue/lists/claim.ts',
    find: "compare.modRevision(keys.pointer(this.name, born), '<', token),",
    replace: '',
    simulation: { workload: 'lists-work-queue', size: 'micro', rule: 'guard' },
  },
  {
    name: 'queue lists: an entry is valid for a later job with its id',
    file: 'src/queue/lists/bodies.ts',
    find: 'Number(body?.createRevision) === stretch.born ? body : undefined',
    replace: 'body',
    test: { file: 'test/queue/lists/faults.test.ts', title: 'a later job with the same id' },
  },
  {
    name: 'queue lists: a resync does not reveal a dropped enqueue',
    file: 'src/queue/lists/mirror.ts',
    find: '(view.arrivals?.modRevision ?? 0n) >= (arrivals?.kvs[0]?.modRevision ?? 0n) &&',
    replace: '',
    simulation: { workload: 'lists-silent-work-queue', size: 'micro', rule: 'starvation', maxSeeds: 200 },
  },
  {
    name: 'queue lists: a worker has no resync',
    file: 'src/queue/lists/worker.ts',
    find: 'resyncRead: () => this.#resyncRead()',
    replace: 'resyncRead: () => ({ reads: [], keyCount: 0, onResult: () => {} })',
    simulation: { workload: 'lists-silent-work-queue', size: 'micro', rule: 'starvation', maxSeeds: 200 },
  },
  {
    name: 'queue lists: a handler is not notified that a restore has erased its run',
    file: 'src/queue/lists/assignments.ts',
    find: 'known.lose();',
    replace: '',
    also: {
      file: 'src/core/session/session-monitor.ts',
      find: 'isLinked && kvs[i]?.createRevision !== dependent.createRevision',
      replace: 'false',
    },
    simulation: {
      workload: 'lists-silent-work-queue',
      size: 'micro',
      rule: 'handlers',
      what: 'was erased',
      maxSeeds: 200,
    },
  },
  {
    name: 'queue lists: a guard holds although a restore has erased its run',
    file: 'src/queue/lists/claim.ts',
    find: "compare.createRevision(key, '=', token),",
    replace: '',
    simulation: {
      workload: 'lists-silent-work-queue',
      size: 'micro',
      rule: 'guard',
      what: 'with a restore',
      maxSeeds: 1_200,
    },
  },
  {
    name: 'queue lists: a settlement succeeds although a restore has erased its run',
    file: 'src/queue/lists/assignments.ts',
    find: 'change.expect(run.key, run.modRevision);',
    replace: '',
    simulation: {
      workload: 'lists-queue',
      size: 'micro',
      rule: 'I5',
      what: 'which did not complete it, in a run with a restore',
    },
  },
];
