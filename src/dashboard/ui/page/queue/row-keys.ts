import type { JobView } from '../../../overview/views.js';

/**
 * Gives each job the key of its row. A running job and its pending next run share an id, and one id can finish several
 * times, even with the same timestamp.
 */
export function withKeys<Job extends Pick<JobView, 'id' | 'state' | 'finishedAt'>>(
  jobs: readonly Job[],
): readonly (Job & { readonly key: string })[] {
  const counts = new Map<string, number>();
  return jobs.map((job) => {
    const key = [job.finishedAt ?? [], job.state, job.id].flat().join(' ');
    const earlier = counts.get(key) ?? 0;
    counts.set(key, earlier + 1);
    return { ...job, key: earlier === 0 ? key : `${earlier} ${key}` };
  });
}
