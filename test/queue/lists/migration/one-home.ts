import { get, type KeyValue, prefix, toText } from '../../../../src/index.js';
import type { World } from '../../../../src/testing/index.js';
import { listedName, listIn, namesIn } from '../../../evidence/history/jobs/stretches.js';
import { recordKey } from './old-jobs.js';

const listKey = /^live\/(ready|group|delayed|assigned)\//;

/**
 * Checks at every revision that each unfinished job is in exactly one old record, held record, list, offer or run,
 * and that none of those names a job without a body. Disposal throws the first violation.
 */
export function checkOneHome(world: World): AsyncDisposable {
  const queues = prefix('conclave/queue/');
  const bodies = new Set<string>();
  const jobsAt = new Map<string, readonly string[]>();
  const homesOf = new Map<string, Set<string>>();
  let violation: Error | undefined;

  /** @returns the jobs that the change affects */
  const apply = (kv: KeyValue, exists: boolean): readonly string[] => {
    const [, queue = '', key = ''] = /^conclave\/queue\/([^/]+)\/(.*)$/.exec(toText(kv.key)) ?? [];
    const jobOf = (name: string): string => `${queue}/${listedName(name, 0)}`;
    if (key.startsWith('job/')) {
      const job = jobOf(key.slice('job/'.length));
      if (exists) bodies.add(job);
      else bodies.delete(job);
      return [job];
    }
    const path = `${queue}/${key}`;
    const before = jobsAt.get(path) ?? [];
    const after = exists ? namesAt(key, toText(kv.value)).map(jobOf) : [];
    for (const job of before) homesOf.get(job)?.delete(path);
    for (const job of after) homesOf.getOrInsertComputed(job, () => new Set()).add(path);
    if (after.length > 0) jobsAt.set(path, after);
    else jobsAt.delete(path);
    return [...before, ...after];
  };
  const check = (revision: bigint, jobs: readonly string[]): void => {
    for (const job of jobs) {
      const homes = [...(homesOf.get(job) ?? [])];
      const hasBody = bodies.has(job);
      if (homes.length === Number(hasBody)) continue;
      const what = `${job} has ${hasBody ? 'a' : 'no'} body, and is in [${homes.join(', ')}]`;
      violation ??= new Error(`at revision ${revision}, ${what}`);
    }
  };

  const { header, kvs } = world.engine.execute('get', get(queues));
  check(
    header.revision,
    kvs.flatMap((kv) => apply(kv, true)),
  );
  const watch = world.store.listen(
    queues,
    { startRevision: header.revision + 1n },
    {
      created: () => {},
      ended: (error) => (violation ??= error),
      events: (revision, events) =>
        check(
          revision,
          events.flatMap(({ kv, type }) => apply(kv, type === 'put')),
        ),
    },
  );
  return {
    async [Symbol.asyncDispose]() {
      await world.settle();
      watch.cancel();
      if (violation) throw violation;
    },
  };
}

function namesAt(key: string, value: string): readonly string[] {
  if (listKey.test(key)) return listIn(value).stretches.flatMap(namesIn);
  const name = recordKey.exec(key)?.[2];
  return name === undefined || 'next' in (JSON.parse(value) as object) ? [] : [name];
}
