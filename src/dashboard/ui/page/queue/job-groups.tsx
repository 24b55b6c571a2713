import type { JSX } from 'preact';
import { useState } from 'preact/hooks';
import { counted, numberText } from '../../../../base/format.js';
import type {
  GroupLimitName,
  GroupPauseView,
  JobGroupDetails,
  JobGroupView,
  QueueView,
  ResourceId,
} from '../../../overview/views.js';
import { Age } from '../age.js';
import { ExactName, HolderName } from '../names.js';
import { waitingJobs } from '../queues.js';
import { hrefOf } from '../route.js';
import { type Column, Table } from '../table.js';
import { ClearGroupButton, hasNoJobs, noJobsNote, PauseButtons } from './actions.js';
import { LookAlikeNote } from './entered-name.js';
import { Limit } from './limits.js';
import { PauseEnd, PauseNotice, Stat } from './queue-stats.js';

const collapsedRows = 5;

const limitLabels: Readonly<Record<GroupLimitName, string>> = {
  concurrency: 'Concurrency',
  rate: 'Rate',
  pause: 'Pause',
  queue: 'Queue or workers',
};

/** Links to the page of a queue, filtered by a group. */
export function JobGroupLink({
  queue,
  group,
}: {
  readonly queue: ResourceId;
  readonly group: string;
}): JSX.Element {
  return (
    <a href={hrefOf({ view: 'queue', thing: queue, group })}>
      <ExactName>{group}</ExactName>
    </a>
  );
}

interface JobGroupTableProps {
  readonly queue: QueueView;
  readonly waiting: readonly JobGroupView[];
  readonly paused: readonly GroupPauseView[];
}

/** Only the groups with the longest waits have counts and limits. */
type GroupRow = GroupPauseView & Partial<JobGroupView>;

export function JobGroupTable({ queue, waiting, paused }: JobGroupTableProps): JSX.Element | null {
  const [isExpanded, setIsExpanded] = useState(false);
  const others = paused.filter(({ name }) => !waiting.some((group) => group.name === name));
  const groups: readonly GroupRow[] = [
    ...waiting,
    ...others.map((group) => ({ ...group, limitedBy: 'pause' as const })),
  ];
  if (groups.length === 0) return null;
  const firstPaused = groups.filter(({ isPaused }) => isPaused).slice(0, collapsedRows);
  const collapsed = groups.filter((group, index) => index < collapsedRows || firstPaused.includes(group));
  const pausedCount = queue.pausedGroups?.count ?? 0;
  const columns: readonly Column<GroupRow>[] = [
    { title: 'Group', cell: ({ name }) => <JobGroupLink queue={queue} group={name} /> },
    { title: 'Grouped jobs', cell: ({ grouped }) => grouped !== undefined && numberText(grouped) },
    { title: 'Longest wait', cell: ({ oldestSince }) => oldestSince && <Age since={oldestSince} /> },
    {
      title: 'Limited by',
      cell: (group) => (
        <>
          {group.limitedBy && limitLabels[group.limitedBy]}
          {group.pausedBy && [' by ', <HolderName holder={group.pausedBy} />]}
          <PauseEnd pause={group} />
        </>
      ),
    },
    { title: 'Concurrency', cell: ({ limits }) => limits && <Limit limit={limits.concurrency} /> },
    { title: 'Rate', cell: ({ limits }) => limits && <Limit limit={limits.rate} /> },
    { title: '', cell: (group) => <PauseButtons queue={queue} group={group} /> },
  ];
  return (
    <section class="job-groups" aria-labelledby="job-groups">
      <h2 id="job-groups">
        Job groups <small>longest waits first{others.length > 0 && ', then other paused groups'}</small>
      </h2>
      <Table
        label="Job groups"
        columns={columns}
        rows={isExpanded ? groups : collapsed}
        keyOf={({ name }) => name}
      />
      {pausedCount > paused.length && (
        <p class="note">
          {counted(pausedCount, 'group')} are paused. <code>conclave queue limits</code> lists all of them.
        </p>
      )}
      {groups.length > collapsed.length && (
        <button
          type="button"
          class="expander"
          aria-expanded={isExpanded}
          onClick={() => setIsExpanded(!isExpanded)}
        >
          {isExpanded
            ? 'Show fewer groups'
            : `Show ${counted(groups.length - collapsed.length, 'more group')}`}
        </button>
      )}
    </section>
  );
}

interface SelectedGroupProps {
  readonly queue: QueueView;
  readonly name: string;
  /** Undefined if the group could not be read, or the queue does not exist. */
  readonly group: JobGroupDetails | undefined;
}

/** Shows the group by which the page is filtered. */
export function SelectedGroup({ queue, name, group }: SelectedGroupProps): JSX.Element {
  return (
    <section class="selected-group" aria-labelledby="selected-group">
      <div class="list-toolbar">
        <h2 id="selected-group">
          Group <ExactName>{name}</ExactName>
        </h2>
        <p>
          <a href={hrefOf({ view: 'queue', thing: queue })}>Show the whole queue</a>
        </p>
        {group && <PauseButtons queue={queue} group={group} />}
        {group && waitingJobs(group) > 0 && <ClearGroupButton queue={queue} group={group} />}
      </div>
      <LookAlikeNote name={name} routeTo={(other) => ({ view: 'queue', thing: queue, group: other })} />
      {group && hasNoJobs(group) && <p class="note">{noJobsNote}</p>}
      {group?.isPaused && <PauseNotice pause={group} />}
      {group && (
        <dl class="stats">
          <Stat title="Waiting jobs">{numberText(waitingJobs(group))}</Stat>
          {group.oldestSince && (
            <Stat title="Longest wait">
              <Age since={group.oldestSince} />
            </Stat>
          )}
          {group.limitedBy && <Stat title="Limited by">{limitLabels[group.limitedBy]}</Stat>}
          <Stat title="Concurrency">
            <Limit limit={group.limits.concurrency} />
          </Stat>
          <Stat title="Rate">
            <Limit limit={group.limits.rate} />
          </Stat>
        </dl>
      )}
    </section>
  );
}
