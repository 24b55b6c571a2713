import type { JSX } from 'preact';
import { numberText } from '../../../../base/format.js';
import type { JobScope, JobView, QueueView } from '../../../overview/views.js';
import { Age, Until } from '../age.js';
import { HolderName, JobIdLink, Name, withCommas } from '../names.js';
import type { Column } from '../table.js';
import { JobButtons } from './actions.js';
import { JobGroupLink } from './job-groups.js';
import { stateLabels } from './states.js';

/** The number of dependencies that a row names. The job's page lists more. */
const maxDependencies = 3;

const typeColumn: Column<JobView> = { title: 'Type', cell: ({ type }) => type && <Name>{type}</Name> };

/** Returns the columns of a table of jobs. */
export function jobColumns(queue: QueueView, state: JobScope, jobs: readonly JobView[]): Column<JobView>[] {
  const name: Column<JobView> = { title: 'Job', cell: (job) => <JobName queue={queue} job={job} /> };
  if (state === 'completed')
    return [
      name,
      { title: 'Outcome', cell: (job) => <span class={`state-${job.state}`}>{stateLabels[job.state]}</span> },
      {
        title: 'Result',
        cell: (job) =>
          job.result || job.isResultIncomplete ? (
            <>
              <ResultNote job={job} />
              {job.result && <InlineJson json={job.result} />}
            </>
          ) : (
            '–'
          ),
      },
      { title: 'Finished', cell: ({ finishedAt }) => finishedAt && <Ago time={finishedAt} /> },
    ];
  return [
    name,
    ...(jobs.some(({ type }) => type !== undefined) ? [typeColumn] : []),
    { title: 'Value', cell: (job) => <JobSummary job={job} /> },
    ...stateColumns(queue, state),
    {
      title: state === 'dead' ? 'Attempts' : 'Failed attempts',
      isNumber: true,
      cell: (job) => !job.isRecordOnly && failuresText(job),
    },
    { title: '', cell: (job) => <JobButtons queue={queue} job={job} /> },
  ];
}

/** Returns the key of a job's row. A running job shares its id with its pending next run and its earlier records. */
export function jobKey({ id, state, finishedAt = '' }: Pick<JobView, 'id' | 'state' | 'finishedAt'>): string {
  return `${finishedAt} ${state} ${id}`;
}

function stateColumns(queue: QueueView, state: JobScope): Column<JobView>[] {
  if (state === 'all' || state === 'recent') return [{ title: 'State', cell: (job) => <State job={job} /> }];
  if (state === 'delayed') return [{ title: 'Due', cell: ({ runAt }) => runAt && <Until time={runAt} /> }];
  if (state === 'dead')
    return [{ title: 'Dead-lettered', cell: ({ diedAt }) => diedAt && <Ago time={diedAt} /> }];
  if (state === 'running')
    return [
      { title: 'Worker', cell: ({ worker }) => <HolderName holder={worker} /> },
      { title: 'Running for', cell: ({ runningSince }) => runningSince && <Age since={runningSince} /> },
    ];
  const age: Column<JobView> = {
    title: 'Age',
    cell: ({ enqueuedAt }) => enqueuedAt && <Age since={enqueuedAt} />,
  };
  if (state !== 'held') return [age];
  return [{ title: 'Depends on', cell: (job) => <Dependencies queue={queue} job={job} /> }, age];
}

/** Formats the number of failed attempts, with its limit if the job can still run. */
export function failuresText({ state, failures, attempts }: JobView): string {
  return state === 'dead' ? numberText(failures) : `${numberText(failures)} of ${numberText(attempts)}`;
}

export function Ago({ time }: { readonly time: string }): JSX.Element {
  return (
    <span class="nowrap">
      <Age since={time} /> ago
    </span>
  );
}

interface JobProps {
  readonly queue: QueueView;
  readonly job: JobView;
}

function State({ job: { state, isRecordOnly, finishedAt } }: Pick<JobProps, 'job'>): JSX.Element {
  // A dead job may have been retried or dropped since it was recorded.
  const label = isRecordOnly && state === 'dead' ? 'Dead-lettered' : stateLabels[state];
  return (
    <>
      {label}
      {finishedAt && (
        <small>
          {' '}
          <Ago time={finishedAt} />
        </small>
      )}
    </>
  );
}

function matchIn({ match }: JobView, field: NonNullable<JobView['match']>['field']): JobView['match'] {
  return match?.field === field ? match : undefined;
}

function JobName({ queue, job }: JobProps): JSX.Element {
  const { id, group, priority, isCancelled, isNextRun, isOrphan } = job;
  return (
    <>
      <JobIdLink queue={queue} id={id} excerpt={matchIn(job, 'id')} />
      {isNextRun && <small> next run</small>}
      {isOrphan && <small> worker lost</small>}
      {isCancelled && <small> cancellation requested</small>}
      {group !== undefined && (
        <small>
          {' '}
          group <JobGroupLink queue={queue} group={group} />
        </small>
      )}
      {priority !== 0 && <small> priority {priority}</small>}
    </>
  );
}

function Dependencies({ queue, job: { after = [], isNextRun } }: JobProps): JSX.Element {
  if (isNextRun) return <>Its current run</>;
  return (
    <>
      {withCommas(after.slice(0, maxDependencies).map((id) => <JobIdLink queue={queue} id={id} />))}
      {after.length > maxDependencies && ` and ${numberText(after.length - maxDependencies)} more`}
    </>
  );
}

function JobSummary({ job }: Pick<JobProps, 'job'>): JSX.Element {
  const { value, result, nextValue, errors, progress } = job;
  const lastError = job.error ?? errors.at(-1)?.error;
  const errorMatch = matchIn(job, 'error');
  const isInLastError = errorMatch && lastError?.includes(errorMatch.text);
  return (
    <>
      {job.isValueOmitted ? <Omitted /> : <InlineJson json={value} excerpt={matchIn(job, 'value')} />}
      {lastError !== undefined && (
        <p class="job-error">
          <Name excerpt={isInLastError ? errorMatch : undefined}>{lastError}</Name>
        </p>
      )}
      {errorMatch && !isInLastError && (
        <p class="note">
          In its error history: <Name excerpt={errorMatch}>{errorMatch.text}</Name>
        </p>
      )}
      {(result ?? job.isResultOmitted ?? job.isResultIncomplete) && (
        <p class="note">
          Result: {job.isResultOmitted ? <Omitted /> : <ResultNote job={job} />}
          {result && <InlineJson json={result} excerpt={matchIn(job, 'result')} />}
        </p>
      )}
      {nextValue !== undefined && (
        <p class="note">
          Next run: <InlineJson json={nextValue} />
        </p>
      )}
      {progress !== undefined && (
        <p class="note">
          Progress: <InlineJson json={progress} />
        </p>
      )}
    </>
  );
}

export function Omitted(): JSX.Element {
  return <i class="muted">Omitted: too large to record</i>;
}

function InlineJson({
  json,
  excerpt,
}: {
  readonly json: string;
  readonly excerpt?: JobView['match'];
}): JSX.Element {
  return (
    <code>
      <Name excerpt={excerpt}>{json}</Name>
    </code>
  );
}

/** Marks a result that could not be stored whole. It precedes what was stored of the result. */
export function ResultNote({
  job,
}: {
  readonly job: Pick<JobView, 'result' | 'isResultIncomplete'>;
}): JSX.Element | null {
  if (!job.isResultIncomplete) return null;
  return (
    <i class="muted">
      {job.result === undefined ? 'Not stored: too large or not JSON' : 'Incomplete in JSON: '}
    </i>
  );
}
