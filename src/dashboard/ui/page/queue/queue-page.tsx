import type { JSX } from 'preact';
import type { View } from '../../../overview/views.js';
import { HistoryCharts } from '../chart.js';
import { Heading } from '../heading.js';
import { ProblemList } from '../problems.js';
import { type QueueRoute, resourceKey } from '../route.js';
import { PauseButtons } from './actions.js';
import { JobGroupTable, SelectedGroup } from './job-groups.js';
import { JobList } from './job-list.js';
import { GroupSearch, JobSearch } from './job-search.js';
import { PauseNotice, QueueStats } from './queue-stats.js';
import { RecentJobs } from './recent-jobs.js';
import { ScheduleTable } from './schedules.js';
import { StateTabs } from './state-tabs.js';
import { Workers } from './workers.js';

interface QueuePageProps {
  readonly view: Extract<View, { readonly view: 'queue' }>;
  readonly route: QueueRoute;
}

export function QueuePage({ view, route }: QueuePageProps): JSX.Element {
  const { queue, problems, history, jobGroup, jobGroups = [], pausedGroups = [] } = view;
  const { group } = route;
  if (view.hasOtherFormat)
    return (
      <div class="queue-page" key={resourceKey(queue)}>
        <Heading kind="queue" resource={queue} />
        <ProblemList problems={problems} subject={queue} />
      </div>
    );
  return (
    <div class="queue-page" key={resourceKey(queue)}>
      <Heading kind="queue" resource={queue}>
        <JobSearch queue={queue} />
        <GroupSearch queue={queue} />
        {group === undefined && <PauseButtons queue={queue} />}
      </Heading>
      {queue.isPaused && <PauseNotice pause={queue} />}
      {problems.length > 0 && <ProblemList problems={problems} subject={queue} />}
      {group === undefined ? (
        <>
          <QueueStats queue={queue} />
          {history && <HistoryCharts history={history} />}
          <Workers queue={queue} workers={view.workers} />
          <JobGroupTable queue={queue} waiting={jobGroups} paused={pausedGroups} />
        </>
      ) : (
        <SelectedGroup queue={queue} name={group} group={jobGroup} />
      )}
      <StateTabs
        route={route}
        selected={view.state}
        counts={
          group === undefined ? { ...queue.jobs, completed: view.completedCount } : { ...jobGroup?.jobs }
        }
      />
      {route.recent ? (
        <RecentJobs view={view} route={route} />
      ) : (
        <JobList view={view} route={{ ...route, state: view.state }} />
      )}
      {group === undefined && <ScheduleTable queue={queue} schedules={view.schedules} />}
    </div>
  );
}
