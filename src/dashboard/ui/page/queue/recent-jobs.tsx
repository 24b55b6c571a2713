import type { JSX } from 'preact';
import { counted, durationText } from '../../../../base/format.js';
import type { RecentJobView } from '../../../overview/views.js';
import { JobIdLink, maxNameLength, Name } from '../names.js';
import { Pagination } from '../pagination.js';
import { hrefOf, recentFilters } from '../route.js';
import { type Column, Table } from '../table.js';
import { ClearFinishedButton } from './actions.js';
import { Ago, jobKey, Omitted, ResultNote } from './job-columns.js';
import type { JobListProps } from './job-list.js';
import { JobFilterForm } from './job-search.js';
import { stateLabels } from './states.js';
import { TextBlock } from './text-blocks.js';

const columns: readonly Column<RecentJobView>[] = [
  { title: 'Outcome', cell: ({ state }) => <span class={`state-${state}`}>{stateLabels[state]}</span> },
  { title: 'Finished', cell: ({ finishedAt }) => finishedAt && <Ago time={finishedAt} /> },
  { title: 'Duration', isNumber: true, cell: durationOf },
  { title: 'Attempts', isNumber: true, cell: ({ attempts }) => attempts },
  { title: 'Value', cell: (job) => (job.isValueOmitted ? <Omitted /> : expandable(job.value)) },
  {
    title: 'Result or error',
    cell: (job) =>
      job.isResultOmitted ? (
        <Omitted />
      ) : (
        <>
          <ResultNote job={job} />
          {expandable(job.result ?? job.error, job.state)}
        </>
      ),
  },
];

/** Shows the records that workers with `keepRecent` write. */
export function RecentJobs({ view: { queue, recent }, route }: JobListProps): JSX.Element {
  if (!recent) return <p class="empty">Recent jobs cannot be read at the moment.</p>;
  return (
    <div class="job-list recent-jobs">
      <JobFilterForm route={{ view: 'queue', thing: route.thing }} />
      <div class="list-toolbar">
        <nav aria-label="Recent jobs by outcome">
          {recentFilters.map((each) => (
            <a
              key={each}
              href={hrefOf({ ...route, recent: each, after: '' })}
              aria-current={each === route.recent}
            >
              {each === 'all' ? 'All' : stateLabels[each]}
            </a>
          ))}
        </nav>
        <p>{counted(recent.count, 'record')}, newest first</p>
        {route.recent === 'all' && recent.count > 0 && <ClearFinishedButton queue={queue} />}
      </div>
      {recent.rows.length > 0 && (
        <Table<RecentJobView>
          key={hrefOf(route)}
          label="Recent jobs"
          columns={[{ title: 'Job', cell: ({ id }) => <JobIdLink queue={queue} id={id} /> }, ...columns]}
          rows={recent.rows}
          keyOf={jobKey}
        />
      )}
      {recent.count === 0 && route.recent === 'all' && (
        <p class="empty">
          No records. Either they were cleared, or no job has finished yet in a process with the queue option{' '}
          <code>keepRecent</code>.
        </p>
      )}
      <Pagination route={route} page={recent} />
    </div>
  );
}

function durationOf({ durationMs: ms }: RecentJobView): string | undefined {
  if (ms === undefined) return undefined;
  return ms < 1_000 ? `${ms} ms` : durationText(ms);
}

/** The page of an id shows only its latest job, so a string that the table truncates expands in place. */
function expandable(text = '', state?: RecentJobView['state']): JSX.Element | string {
  const short = (
    <code class={state && `state-${state}`}>
      <Name>{text}</Name>
    </code>
  );
  if (text.length <= maxNameLength) return text && short;
  return (
    <details>
      <summary>{short}</summary>
      <TextBlock text={text} />
    </details>
  );
}
