import type { Mutant } from './mutant.js';

export const queueManageMutants: readonly Mutant[] = [
  {
    name: 'queue: the events of one job skip compacted progress silently',
    file: 'src/queue/read/watch-job.ts',
    find: 'if (!events && current?.modRevision !== seen) return undefined;',
    replace: '',
    test: 'job-events-compacted',
  },
  {
    name: 'queue: the events of one job end without an outcome if a move is compacted',
    file: 'src/queue/read/watch-job.ts',
    find: "if (!next) return 'missed';",
    replace: "if (!next) return 'finished';",
    test: 'job-events-unread',
  },
  {
    name: 'queue: the events of one job skip a retried dead letter silently',
    file: 'src/queue/read/locate-after-move.ts',
    find: "from.state === 'dead' &&",
    replace: 'false &&',
    test: 'job-events-retried',
  },
  {
    name: 'queue: the events of one job transfer its value at every move',
    file: 'src/queue/read/locate-after-move.ts',
    find: 'keysOnly: isUnfinished(from)',
    replace: 'keysOnly: false',
    test: 'job-events-cost',
  },
  {
    name: 'queue: clearing a group follows a job into another group',
    file: 'src/queue/manage/clear.ts',
    find: 'routing?.group !== this.#reader.group',
    replace: 'false',
    test: 'group-clear-moved',
  },
  {
    name: 'queue: clear misses a job that loses its slot',
    file: 'src/queue/manage/clear.ts',
    find: 'await this.#clearAt(grouped);',
    replace: '',
    test: 'group-clear-paused',
  },
  {
    name: "queue: a group's dead letters include those of other groups",
    file: 'src/queue/manage/dead-letters.ts',
    find: 'page.filter((kv) => isInGroup(kv, group))',
    replace: 'page',
    test: 'group-dead',
  },
  {
    name: "queue: retrying a group's dead letters follows an id into another group",
    file: 'src/queue/manage/dead-letters.ts',
    find: '|| !isInGroup(kv, call.group)',
    replace: '',
    test: 'group-dead-reused',
  },
  {
    name: 'queue: a misspelled group option changes all groups',
    file: 'src/queue/manage/lenient-scope.ts',
    find: '|| Object.keys(given).some(resemblesGroup)',
    replace: '',
    test: 'group-mistake',
  },
  {
    name: 'queue: an undefined group clears all groups',
    file: 'src/queue/manage/clear.ts',
    find: 'groupToChange(options, what)',
    replace: 'options.group',
    test: 'group-mistake',
  },
];
