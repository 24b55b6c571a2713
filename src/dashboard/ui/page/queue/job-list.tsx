import type { JSX } from 'preact';
import type { View } from '../../../overview/views.js';
import { Pagination } from '../pagination.js';
import { hrefOf, type QueueRoute } from '../route.js';
import { Table } from '../table.js';
import { ClearFinishedButton } from './actions.js';
import { DeadLetterPanel, GroupDeadLetters } from './dead-letters.js';
import { jobColumns, jobKey } from './job-columns.js';
import { JobFilterForm, noMatchText, SearchStatus } from './job-search.js';
import { retentionNote, scopeLabels, tabDescriptions } from './states.js';

export interface JobListProps {
  readonly view: Extract<View, { readonly view: 'queue' }>;
  readonly route: QueueRoute;
}

/** Shows the content of the selected tab. */
export function JobList({ view, route }: JobListProps): JSX.Element {
  const { queue, state, jobs, jobGroup, search } = view;
  // "Retry all" above the matches of a search would seem to apply only to them.
  const showsAllDead = state === 'dead' && !search;
  const isFiltered = route.group !== undefined;
  return (
    <div class="job-list">
      <JobFilterForm route={route} />
      {search && <SearchStatus route={route} progress={search} total={jobs.count} />}
      {showsAllDead && jobGroup && <GroupDeadLetters queue={queue} group={jobGroup} />}
      {showsAllDead && !isFiltered && queue.jobs.dead > 0 && <DeadLetterPanel view={view} route={route} />}
      {state === 'completed' && (
        <div class="list-toolbar">
          <p class="note">
            {tabDescriptions.completed}. {isFiltered ? 'Ordered by id' : 'Newest first'}. Only retained
            outcomes are counted. {retentionNote}
          </p>
          {!isFiltered && !search && jobs.count > 0 && <ClearFinishedButton queue={queue} />}
        </div>
      )}
      {jobs.rows.length === 0 ? (
        <p class="empty">{emptyText({ view, route })}</p>
      ) : (
        <Table
          // A table keeps its rows under the pointer, but must not keep the rows of another list.
          key={hrefOf(route)}
          label={`Jobs: ${scopeLabels[state]}`}
          columns={jobColumns(queue, state, jobs.rows)}
          rows={jobs.rows}
          keyOf={jobKey}
        />
      )}
      <Pagination
        route={{ ...route, isStopped: false }}
        page={search || (isFiltered && state === 'completed') ? { ...jobs, count: undefined } : jobs}
      />
    </div>
  );
}

function emptyText({ view: { jobs, state, summary, isUnread, search }, route }: JobListProps): string {
  if (jobs.count > 0 && !summary.store.isAnswering)
    return 'These jobs cannot be read while etcd is unreachable.';
  if (isUnread) return 'These jobs cannot be read at the moment.';
  if (search) return noMatchText(route, search);
  if (state === 'all' || state === 'recent') return 'This queue has no jobs.';
  if (route.group !== undefined && jobs.next !== undefined)
    return 'No jobs of this group were found so far. The search continues on the next page.';
  if (route.after !== undefined) return 'No more jobs.';
  if (state === 'completed') return 'No finished jobs are retained.';
  if (state !== 'dead') return `No ${state} jobs.`;
  return route.errorGroup === undefined ? 'No dead-letter jobs.' : 'No dead-letter jobs with this error.';
}
