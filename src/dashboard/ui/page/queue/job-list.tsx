import type { JSX } from 'preact';
import type { View } from '../../../overview/views.js';
import { Pagination } from '../pagination.js';
import { hrefOf, type QueueRoute } from '../route.js';
import { Table } from '../table.js';
import { DeadLetterPanel, GroupDeadLetters } from './dead-letters.js';
import { jobColumns } from './job-columns.js';
import { retentionNote, stateLabels } from './states.js';

interface JobListProps {
  readonly view: Extract<View, { readonly view: 'queue' }>;
  readonly route: QueueRoute;
}

/** Shows the content of the selected tab. */
export function JobList({ view, route }: JobListProps): JSX.Element {
  const { queue, state, jobs, jobGroup } = view;
  const isFiltered = route.group !== undefined;
  return (
    <div class="job-list">
      {state === 'dead' && jobGroup && <GroupDeadLetters queue={queue} group={jobGroup} />}
      {state === 'dead' && !isFiltered && queue.jobs.dead > 0 && (
        <DeadLetterPanel view={view} route={route} />
      )}
      {state === 'completed' && (
        <p class="note">
          {isFiltered ? 'Ordered by id' : 'Newest first'}. {retentionNote}
        </p>
      )}
      {jobs.rows.length === 0 ? (
        <p class="empty">{emptyText({ view, route })}</p>
      ) : (
        <Table
          // A table keeps its rows under the pointer, but must not keep the rows of another list.
          key={hrefOf(route)}
          label={`Jobs: ${stateLabels[state]}`}
          columns={jobColumns(queue, state)}
          rows={jobs.rows}
          keyOf={({ id }) => id}
        />
      )}
      <Pagination
        route={route}
        page={isFiltered && state === 'completed' ? { ...jobs, count: undefined } : jobs}
      />
    </div>
  );
}

function emptyText({ view: { jobs, state, summary, isUnread }, route }: JobListProps): string {
  if (jobs.count > 0 && !summary.store.isAnswering)
    return 'These jobs cannot be read while etcd is unreachable.';
  if (isUnread) return 'These jobs cannot be read at the moment.';
  if (route.group !== undefined && jobs.next !== undefined)
    return 'No jobs of this group were found so far. The search continues on the next page.';
  if (route.after !== undefined) return 'No more jobs.';
  if (state !== 'dead') return `No ${state} jobs.`;
  return route.errorGroup === undefined ? 'No dead-letter jobs.' : 'No dead-letter jobs with this error.';
}
