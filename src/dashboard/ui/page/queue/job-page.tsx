import type { ComponentChildren, JSX } from 'preact';
import { numberText } from '../../../../base/format.js';
import type { JobDetails, JobLink, QueueView, View } from '../../../overview/views.js';
import { Heading } from '../heading.js';
import { JobIdLink, Name } from '../names.js';
import { ProblemList } from '../problems.js';
import { hrefOf, resourceKey } from '../route.js';
import { type Column, Table } from '../table.js';
import { JobButtons } from './actions.js';
import { Attempts } from './attempts.js';
import { LookAlikeNote } from './entered-name.js';
import { ResultNote, Omitted } from './job-columns.js';
import { JobSearch } from './job-search.js';
import { JobStatus } from './job-status.js';
import { linkStateLabels, retentionNote } from './states.js';
import { JsonBlock } from './text-blocks.js';

type JobPageView = Extract<View, { readonly view: 'job' }>;

export function JobDetailsPage({ view }: { readonly view: JobPageView }): JSX.Element {
  const { queue, id, job } = view;
  return (
    <div class="job-page" key={`${resourceKey(queue)} ${id}`}>
      <Heading kind="job" resource={{ namespace: queue.namespace, name: id }}>
        {job && <JobButtons queue={queue} job={job} />}
      </Heading>
      <LookAlikeNote name={id} routeTo={(other) => ({ view: 'job', thing: queue, id: other })} />
      {job ? <Job queue={queue} job={job} /> : <MissingJob view={view} />}
    </div>
  );
}

function Job({ queue, job }: { readonly queue: QueueView; readonly job: JobDetails }): JSX.Element {
  const { value, result, progress, nextValue, errors, steps, dependencies, dependents } = job;
  return (
    <>
      <JobStatus queue={queue} job={job} />
      <div class="job-sections">
        <div>
          {value !== '' && <JsonSection title="Value" json={value} />}
          {job.isValueOmitted && (
            <Section title="Value">
              <Omitted />
            </Section>
          )}
          {(result !== undefined || job.isResultIncomplete || job.isResultOmitted) && (
            <Section title="Result">
              {job.isResultOmitted ? <Omitted /> : <ResultNote job={job} />}
              {result !== undefined && <JsonBlock json={result} />}
            </Section>
          )}
          {progress !== undefined && <JsonSection title="Progress" json={progress} />}
          {nextValue !== undefined && <JsonSection title="Value of the next run" json={nextValue} />}
          {steps.length > 0 && (
            <Section title="Completed steps" note={countText(steps.length, job.stepCount)}>
              <Table label="Completed steps" columns={stepColumns} rows={steps} keyOf={({ name }) => name} />
            </Section>
          )}
        </div>
        <div>
          {job.error !== undefined && (
            <Section title="Last error">
              <p class="job-error">
                <Name isFull>{job.error}</Name>
              </p>
            </Section>
          )}
          {errors.length > 0 && (
            <Section title="Failed attempts" note="newest first">
              <Attempts errors={errors} />
            </Section>
          )}
          <RelatedJobs title="Dependencies" jobs={dependencies} count={job.after?.length ?? 0} />
          <RelatedJobs title="Dependents" jobs={dependents} count={job.dependentCount} />
        </div>
      </div>
      {job.isRecordOnly && (
        <p class="note">
          This is the newest record of this id among the queue's{' '}
          <a href={hrefOf({ view: 'queue', thing: queue, recent: 'all' })}>recent jobs</a>.
        </p>
      )}
      {job.finishedAt !== undefined && value === '' && !job.isValueOmitted && (
        <p class="note">
          An outcome has no value or errors. The queue option <code>keepRecent</code> also records the value.
        </p>
      )}
    </>
  );
}

function MissingJob({ view }: { readonly view: JobPageView }): JSX.Element {
  const { queue, summary, isUnread, isSearching, isUnknownQueue } = view;
  const queueLink = (
    <a href={hrefOf({ view: 'queue', thing: queue })}>
      <Name>{queue.name}</Name>
    </a>
  );
  if (!summary.store.isAnswering)
    return <p class="lead">This job of queue {queueLink} cannot be read while etcd is unreachable.</p>;
  if (isUnread)
    return (
      <>
        <p class="lead">This job of queue {queueLink} cannot be read at the moment.</p>
        {queue.problem?.cause === 'unreadable' && <ProblemList problems={[queue.problem]} subject={queue} />}
      </>
    );
  if (isUnknownQueue)
    return (
      <p class="lead">
        The dashboard shows no queue {queueLink} in namespace <Name>{queue.namespace}</Name>, so it has not
        looked up this job. A new queue appears within about 5 s.
      </p>
    );
  if (isSearching) return <p class="lead">Searching the recent jobs of queue {queueLink} for this id…</p>;
  return (
    <>
      <p class="lead">Nothing is stored under this id in queue {queueLink}.</p>
      <ul class="missing-job">
        <li>
          No such job is waiting, running or in the dead-letter queue. Whether one has run is not known.
        </li>
        <li>{retentionNote}</li>
        <li>
          The exception is a queue with <code>keepRecent</code>, which also records its most recently finished
          jobs.
        </li>
        <li>The id must match exactly, including case and spaces.</li>
      </ul>
      <JobSearch queue={queue} />
    </>
  );
}

interface SectionProps {
  readonly title: string;
  readonly note?: string;
  readonly children: ComponentChildren;
}

function Section({ title, note, children }: SectionProps): JSX.Element {
  return (
    <section aria-label={title}>
      <h2>
        {title} {note !== undefined && <small>{note}</small>}
      </h2>
      {children}
    </section>
  );
}

function JsonSection({ title, json }: { readonly title: string; readonly json: string }): JSX.Element {
  return (
    <Section title={title}>
      <JsonBlock json={json} />
    </Section>
  );
}

function countText(shown: number, total: number): string {
  return shown < total ? `first ${numberText(shown)} of ${numberText(total)}` : numberText(shown);
}

const stepColumns: readonly Column<JobDetails['steps'][number]>[] = [
  { title: 'Step', cell: ({ name }) => <Name isFull>{name}</Name> },
  {
    title: 'Result',
    cell: ({ result }) => (
      <code>
        <Name isFull>{result}</Name>
      </code>
    ),
  },
];

const linkColumns: readonly Column<JobLink>[] = [
  { title: 'Job', cell: ({ queue, id }) => <JobIdLink queue={queue} id={id} /> },
  { title: 'State', cell: ({ state }) => <span class={`state-${state}`}>{linkStateLabels[state]}</span> },
];

interface RelatedJobsProps {
  readonly title: string;
  readonly jobs: readonly JobLink[];
  /** The total number, of which `jobs` may be only a part. */
  readonly count: number;
}

function RelatedJobs({ title, jobs, count }: RelatedJobsProps): JSX.Element | null {
  if (jobs.length === 0) return null;
  return (
    <Section title={title} note={countText(jobs.length, count)}>
      <Table label={title} columns={linkColumns} rows={jobs} keyOf={({ id }) => id} />
    </Section>
  );
}
