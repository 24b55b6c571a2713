import type { JSX } from 'preact';
import type { View } from '../../../overview/views.js';
import { HistoryCharts } from '../chart.js';
import { Heading } from '../heading.js';
import { ProblemList } from '../problems.js';
import { type QueueRoute, resourceKey } from '../route.js';
import { PauseButton } from './actions.js';
import { JobList } from './job-list.js';
import { JobSearch } from './job-search.js';
import { PauseNotice, QueueStats } from './queue-stats.js';
import { ScheduleTable } from './schedules.js';
import { StateTabs } from './state-tabs.js';
import { Workers } from './workers.js';

interface QueuePageProps {
  readonly view: Extract<View, { readonly view: 'queue' }>;
  readonly route: QueueRoute;
}

export function QueuePage({ view, route }: QueuePageProps): JSX.Element {
  const { queue, problems, history } = view;
  return (
    <div class="queue-page" key={resourceKey(queue)}>
      <Heading kind="queue" resource={queue}>
        <JobSearch queue={queue} />
        <PauseButton queue={queue} />
      </Heading>
      {queue.isPaused && <PauseNotice queue={queue} />}
      {problems.length > 0 && <ProblemList problems={problems} subject={queue} />}
      <QueueStats queue={queue} />
      {history && <HistoryCharts history={history} />}
      <Workers queue={queue} workers={view.workers} />
      <StateTabs
        route={route}
        selected={view.state}
        counts={{ ...queue.jobs, completed: view.completedCount }}
      />
      <JobList view={view} route={{ ...route, state: view.state }} />
      <ScheduleTable queue={queue} schedules={view.schedules} />
    </div>
  );
}
