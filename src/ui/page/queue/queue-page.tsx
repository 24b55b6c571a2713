import type { JSX } from 'preact';
import { counted, numberText } from '../../../base/format.js';
import type { JobView, QueueView, ScheduleView, View } from '../../../overview/views.js';
import type { Action, Target } from '../../action.js';
import { Age, Until } from '../age.js';
import { ActionButton } from '../confirmation.js';
import { HistoryCharts } from '../chart.js';
import { Heading } from '../heading.js';
import { HolderName, Name } from '../names.js';
import { Pagination } from '../pagination.js';
import { hrefOf, type QueueRoute } from '../route.js';
import { ProblemList } from '../problems.js';
import { waitingJobs } from '../queues.js';
import { type Column, Table } from '../table.js';

type QueuePageView = Extract<View, { readonly view: 'queue' }>;
type State = keyof QueueView['jobs'];

interface QueuePageProps {
  readonly view: QueuePageView;
  readonly route: QueueRoute;
}

/** In the order in which a job goes through them. */
const states: Readonly<Record<State, string>> = {
  delayed: 'Delayed',
  held: 'Held',
  grouped: 'Grouped',
  ready: 'Ready',
  running: 'Running',
  dead: 'Dead',
};

const meanings: Readonly<Record<State, string>> = {
  delayed: 'Waiting for their due time',
  held: 'Waiting for other jobs to finish',
  grouped: 'Waiting for a free slot in their group',
  ready: 'Waiting for a worker',
  running: 'Claimed by a worker',
  dead: 'In the dead-letter queue',
};

export function QueuePage({ view, route }: QueuePageProps): JSX.Element {
  const { queue, schedules, jobs } = view;
  const state = view.state as State;
  return (
    <>
      <Heading kind="queue" resource={queue}>
        <PauseOrResume queue={queue} />
      </Heading>
      <Lead queue={queue} />
      <ProblemList problems={view.problems} subject={queue} />
      <Figures queue={queue} />
      <HistoryCharts history={view.history} />
      <nav class="states" aria-label="Jobs by state">
        {(Object.keys(states) as State[]).map((each) => (
          <StateLink key={each} state={each} queue={queue} route={route} isHere={each === state} />
        ))}
      </nav>
      {jobs.rows.length === 0 ? (
        <p class="empty">{jobs.count === 0 ? 'No jobs in this state.' : 'No more jobs.'}</p>
      ) : (
        <Table
          label={`Jobs: ${states[state]}`}
          columns={jobColumns(queue, state)}
          rows={jobs.rows}
          keyOf={({ id }) => id}
        />
      )}
      <Pagination route={route} page={jobs} />
      {schedules.length > 0 && (
        <section aria-labelledby="schedules">
          <h2 id="schedules">
            Schedules <small>{numberText(schedules.length)}</small>
          </h2>
          <Table label="Schedules" columns={scheduleColumns} rows={schedules} keyOf={({ name }) => name} />
        </section>
      )}
    </>
  );
}

/** Why nothing happens, or that it does. */
function Lead({ queue }: { readonly queue: QueueView }): JSX.Element {
  const { isPaused, pausedBy, pausedSince, workers, jobs } = queue;
  const waiting = waitingJobs(queue);
  const jobsWait = waiting === 0 ? 'No jobs waiting' : counted(waiting, 'job waiting', 'jobs waiting');
  if (isPaused)
    return (
      <p class="lead">
        Paused
        {pausedBy && (
          <>
            {' '}
            by <HolderName holder={pausedBy} />
          </>
        )}
        {pausedSince && (
          <>
            {' '}
            for <Age since={pausedSince} />
          </>
        )}
        . {jobsWait}.
      </p>
    );
  const isIdle = workers + jobs.running === 0;
  return (
    <p class="lead">
      {jobsWait}, {numberText(jobs.running)} running
      {isIdle ? '. This queue has no workers.' : '.'}
    </p>
  );
}

function Figures({ queue: { perMinute, oldestSince, workers } }: { readonly queue: QueueView }): JSX.Element {
  return (
    <dl class="stats">
      <div>
        <dt>Oldest ready job</dt>
        <dd>{oldestSince ? <Age since={oldestSince} /> : '–'}</dd>
      </div>
      <div>
        <dt>Jobs per minute</dt>
        <dd>
          {perMinute
            ? `${rate(perMinute.enqueued)} enqueued, ${rate(perMinute.ended)} finished`
            : 'measuring…'}
        </dd>
      </div>
      <div>
        <dt>Idle workers</dt>
        <dd>{numberText(workers)}</dd>
      </div>
    </dl>
  );
}

function rate(perMinute: number): string {
  return numberText(perMinute < 10 ? Math.round(perMinute * 10) / 10 : Math.round(perMinute));
}

interface StateLinkProps {
  readonly state: State;
  readonly queue: QueueView;
  readonly route: QueueRoute;
  readonly isHere: boolean;
}

function StateLink({ state, queue, route, isHere }: StateLinkProps): JSX.Element {
  const count = queue.jobs[state];
  const deepest = Math.max(1, ...Object.values(queue.jobs));
  return (
    <a
      href={hrefOf({ view: 'queue', thing: route.thing, state })}
      title={meanings[state]}
      aria-current={isHere ? 'true' : undefined}
      class={count === 0 ? 'none' : state}
    >
      {states[state]} <b>{numberText(count)}</b>
      <span class="bar" aria-hidden="true">
        <i style={{ width: `${(100 * count) / deepest}%` }} />
      </span>
    </a>
  );
}

function jobColumns(queue: QueueView, state: State): Column<JobView>[] {
  return [
    { title: 'Job', cell: (job) => <JobName job={job} /> },
    { title: 'Value', cell: (job) => <Value job={job} /> },
    timeColumn(state),
    {
      title: 'Failed attempts',
      isNumber: true,
      cell: ({ failures, attempts }) =>
        state === 'dead' ? numberText(failures) : `${numberText(failures)} of ${numberText(attempts)}`,
    },
    { title: '', cell: (job) => <JobChanges queue={queue} job={job} /> },
  ];
}

function JobName({ job: { id, group, priority, after } }: { readonly job: JobView }): JSX.Element {
  return (
    <>
      <Name>{id}</Name>
      {group !== undefined && (
        <small>
          {' '}
          group <Name>{group}</Name>
        </small>
      )}
      {priority !== 0 && <small> priority {priority}</small>}
      {after && after.length > 0 && (
        <small>
          {' '}
          after <Name>{after.join(', ')}</Name>
        </small>
      )}
    </>
  );
}

/** Long ones, and all errors but the last, open on demand. */
function Value({ job: { value, nextValue, errors, progress } }: { readonly job: JobView }): JSX.Element {
  const last = errors.at(-1);
  return (
    <>
      <details>
        <summary>
          <code>
            <Name>{value}</Name>
          </code>
        </summary>
        <pre>
          <Name isFull>{indented(value)}</Name>
        </pre>
        {(errors.length > 1 || last?.details !== undefined) && (
          <ol class="errors">
            {errors.map(({ attempt, at, error, details }) => (
              <li key={attempt} value={attempt}>
                {at && (
                  <small>
                    <Age since={at} /> ago{' '}
                  </small>
                )}
                <Name isFull>{error}</Name>
                {details !== undefined && (
                  <pre>
                    {details.split('\n').map((line, i) => (
                      <div key={i}>
                        <Name isFull>{line}</Name>
                      </div>
                    ))}
                  </pre>
                )}
              </li>
            ))}
          </ol>
        )}
      </details>
      {last && (
        <p class="error">
          <Name>{last.error}</Name>
        </p>
      )}
      {nextValue !== undefined && (
        <small>
          next run: <Name>{nextValue}</Name>{' '}
        </small>
      )}
      {progress !== undefined && (
        <small>
          progress: <Name>{progress}</Name>
        </small>
      )}
    </>
  );
}

/** As it is if it has been cut off. */
function indented(json: string): string {
  try {
    return JSON.stringify(JSON.parse(json), undefined, 2);
  } catch {
    return json;
  }
}

function timeColumn(state: State): Column<JobView> {
  if (state === 'delayed') return { title: 'Due', cell: ({ runAt }) => runAt && <Until time={runAt} /> };
  if (state === 'dead')
    return { title: 'Dead-lettered for', cell: ({ diedAt }) => diedAt && <Age since={diedAt} /> };
  if (state === 'running')
    return {
      title: 'Running',
      cell: ({ worker, runningSince }) => (
        <>
          {runningSince && (
            <>
              for <Age since={runningSince} />{' '}
            </>
          )}
          on <HolderName holder={worker} />
        </>
      ),
    };
  return { title: 'Age', cell: ({ enqueuedAt }) => enqueuedAt && <Age since={enqueuedAt} /> };
}

const scheduleColumns: readonly Column<ScheduleView>[] = [
  { title: 'Schedule', cell: ({ name }) => <Name>{name}</Name> },
  { title: 'Timing', cell: ({ timing }) => <Name>{timing}</Name> },
  { title: 'Next run', cell: ({ next }) => (next ? <Until time={next} /> : 'none') },
];

function targetOf({ namespace, kind, name }: QueueView): Target {
  return { namespace, kind, name };
}

function PauseOrResume({ queue }: { readonly queue: QueueView }): JSX.Element {
  const verb = queue.isPaused ? 'Resume' : 'Pause';
  return (
    <ActionButton
      about={queue.name}
      confirmation={{
        title: (
          <>
            {verb} <Name>{queue.name}</Name>?
          </>
        ),
        consequence: queue.isPaused
          ? `Workers will start claiming jobs again. The queue has ${counted(waitingJobs(queue), 'waiting job')}.`
          : `Workers will not claim jobs until the queue is resumed. ${counted(queue.jobs.running, 'running job')} will continue.`,
        verb,
        action: { do: queue.isPaused ? 'resume' : 'pause', thing: targetOf(queue) },
      }}
    >
      {verb}
    </ActionButton>
  );
}

interface Change {
  readonly verb: string;
  readonly consequence: string;
  readonly do: Extract<Action, { readonly id: string }>['do'];
}

const retry: Change = {
  do: 'retry',
  verb: 'Retry',
  consequence: 'The job will run again, with its attempt count reset.',
};
const drop: Change = {
  do: 'drop',
  verb: 'Drop',
  consequence: 'The job and its value will be permanently deleted.',
};
const run: Change = {
  do: 'run',
  verb: 'Run now',
  consequence: 'The job will skip its delay and run as soon as a worker is free.',
};
const cancel: Change = {
  do: 'cancel',
  verb: 'Cancel',
  consequence: 'The job will be permanently deleted. If it is running, its worker is signaled to stop.',
};
const changes: Readonly<Record<State, readonly Change[]>> = {
  dead: [retry, drop],
  delayed: [run, cancel],
  held: [cancel],
  grouped: [cancel],
  ready: [cancel],
  running: [cancel],
};

function JobChanges({ queue, job }: { readonly queue: QueueView; readonly job: JobView }): JSX.Element {
  return (
    <>
      {changes[job.state as State].map(({ do: what, verb, consequence }) => (
        <ActionButton
          key={verb}
          about={job.id}
          confirmation={{
            title: (
              <>
                {verb}: job <Name>{job.id}</Name> in queue <Name>{queue.name}</Name>?
              </>
            ),
            consequence,
            verb,
            action: { do: what, thing: targetOf(queue), id: job.id },
          }}
        >
          {verb}
        </ActionButton>
      ))}
    </>
  );
}
