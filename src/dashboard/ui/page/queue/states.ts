import type { JobLink, JobScope, JobView, JobTab } from '../../../overview/views.js';

/** The states that have a tab, in the order in which a job passes through them. */
export const listedStates: readonly JobTab[] = [
  'delayed',
  'held',
  'grouped',
  'ready',
  'running',
  'completed',
  'dead',
];

export const stateLabels: Readonly<Record<JobView['state'], string>> = {
  delayed: 'Delayed',
  held: 'Held',
  grouped: 'Grouped',
  ready: 'Ready',
  running: 'Running',
  completed: 'Completed',
  cancelled: 'Canceled',
  dead: 'Dead',
};

/** The states of a job that is only linked, as a search result or a dependency. */
export const linkStateLabels: Readonly<Record<JobLink['state'], string>> = {
  waiting: 'Waiting',
  running: 'Running',
  dead: 'Dead',
  ended: 'Finished',
  unknown: 'No longer in the queue', // its page searches the recent jobs
};

export const stateDescriptions: Readonly<Record<JobView['state'], string>> = {
  delayed: 'Waiting for a due time or a retry',
  held: 'Waiting for other jobs to finish',
  grouped: 'Waiting for a slot in its group, which its concurrency, rate or pause can delay',
  ready: 'Waiting for a worker',
  running: 'Claimed by a worker',
  completed: 'Finished successfully',
  cancelled: 'Canceled before it completed',
  dead: 'In the dead-letter queue',
};

/** The tab `completed` has every outcome of a job that ran, because etcd cannot count them by their state. */
export const tabLabels: Readonly<Record<JobTab, string>> = { ...stateLabels, completed: 'Finished' };
export const scopeLabels: Readonly<Record<JobScope, string>> = {
  ...tabLabels,
  all: 'All states',
  recent: 'Recent',
};
export const tabDescriptions: Readonly<Record<JobTab, string>> = {
  ...stateDescriptions,
  completed: 'Completed, or canceled while running',
};

/** Explains why most queues list fewer completed jobs than they have run. */
export const retentionNote: string =
  'A finished job is kept only if it was enqueued with an id or its handler returned a result, and only for ' +
  'the keepMs of its queue (1 hour by default).';
