import { expect } from 'vitest';
import type { JobState, Queue } from '../../src/index.js';

/** Returns the ids of the jobs in a state, and checks that no page exceeds the limit. */
export async function idsOf(queue: Queue, state: JobState, limit = 20): Promise<string[]> {
  const ids: string[] = [];
  let after: string | undefined;
  do {
    const page = await queue.jobs({ state, after, limit });
    expect(page.jobs.length).toBeLessThanOrEqual(limit);
    ids.push(...page.jobs.map(({ id }) => id));
    after = page.next;
  } while (after !== undefined);
  return ids;
}
