import type { JSX } from 'preact';
import { useRef, useState } from 'preact/hooks';
import { counted } from '../../../base/format.js';
import type { ProblemCause, Problem, ResourceId, Symptom } from '../../overview/views.js';
import { kindLabels, Name, ResourceLink } from './names.js';
import { hrefOf, resourceKey } from './route.js';
import { useStableRows } from './stable-rows.js';
import { SymptomText } from './symptom-text.js';
import type { Column } from './table.js';

const severityLabels = { critical: 'Critical', warning: 'Warning' } as const;

/** The number of problems that are shown until the user expands the list. */
const collapsedLength = 12;

/** Matches counts, sizes and ages, but not the digits in a name or an address. */
const figures = /(?<=[\s(])[\d,.]+(?: [dhms])?(?=[\s%),]|$)/g;

/** One resource can have several problems with these causes, which differ in the other resources they name. */
const repeatedCauses: readonly ProblemCause[] = [
  'deadlock',
  'blocked-by-lock',
  'blocked-by-barrier',
  'rate-limited',
];

/** Returns a key that stays the same while the numbers and ages in a problem's text change. */
export function problemKey({ cause, about, text, resources }: Symptom): string {
  if (about === undefined) return JSON.stringify([cause, text.replace(figures, '')]);
  return JSON.stringify([
    cause,
    [about, ...(repeatedCauses.includes(cause) ? resources : [])].map(resourceKey),
  ]);
}

interface ProblemListProps {
  readonly problems: readonly Problem[];
  /** The resource whose page shows the list. It is not linked. */
  readonly subject?: ResourceId;
}

/** Lists problems with their advice, and with their root cause or consequences. */
export function ProblemList({ problems: all, subject }: ProblemListProps): JSX.Element {
  const problems = onePerRootCause(all);
  const list = useRef<HTMLUListElement>(null);
  const [isExpanded, setIsExpanded] = useState(false);
  const stable = useStableRows(isExpanded ? problems : problems.slice(0, collapsedLength), problemKey, list);
  return (
    <>
      <ul class={subject ? 'problems of-subject' : 'problems'} aria-label="Problems" ref={list}>
        {stable.rows.map((problem) => (
          <li
            key={problemKey(problem)}
            data-key={problemKey(problem)}
            class={`problem ${problem.severity}${stable.isRemoved(problem) ? ' removed' : ''}`}
          >
            <ProblemDetails problem={problem} subject={subject} />
          </li>
        ))}
      </ul>
      {problems.length > collapsedLength && (
        <button
          type="button"
          class="expand"
          aria-expanded={isExpanded}
          onClick={() => setIsExpanded(!isExpanded)}
        >
          {isExpanded
            ? 'Show fewer problems'
            : `Show ${counted(problems.length - collapsedLength, 'more problem')}`}
        </button>
      )}
    </>
  );
}

/**
 * Leaves one entry for each root cause, because a resource can have both a root cause and its consequences, or several
 * consequences of one cause. The later problems are shown as consequences in that entry.
 */
function onePerRootCause(problems: readonly Problem[]): readonly Problem[] {
  const entries: Problem[] = [];
  for (const problem of problems) {
    const rootKey = problem.rootCause && problemKey(problem.rootCause);
    const index = entries.findIndex((each) => problemKey(each.rootCause ?? each) === rootKey);
    const entry = entries[index];
    if (!entry) entries.push(problem);
    else if (!entry.consequences.some((each) => problemKey(each) === problemKey(problem)))
      entries[index] = {
        ...entry,
        consequences: [...entry.consequences, problem],
        consequenceCount: entry.consequenceCount + (entry.rootCause ? 1 : 0), // a root cause counts it already
      };
  }
  return entries;
}

interface ProblemDetailsProps {
  readonly problem: Problem;
  readonly subject: ResourceId | undefined;
}

function ProblemDetails({ problem, subject }: ProblemDetailsProps): JSX.Element {
  const { severity, advice, rootCause, consequences, consequenceCount } = problem;
  const unlisted = consequenceCount - consequences.length;
  return (
    <>
      <div class="symptom">
        <span class="severity">{severityLabels[severity]}</span>{' '}
        <SymptomCells symptom={problem} subject={subject} />
      </div>
      {rootCause && (
        <div class="symptom root-cause">
          <span class="relation">Root cause</span> <SymptomCells symptom={rootCause} subject={subject} />
        </div>
      )}
      <p class="advice">
        <Name isFull>{advice}</Name>
      </p>
      {consequenceCount > 0 && (
        <ul class="consequences" aria-label="Consequences">
          {consequences.map((symptom) => (
            <li key={problemKey(symptom)} class="symptom">
              <span class="relation">affects</span> <SymptomCells symptom={symptom} subject={subject} />
            </li>
          ))}
          {unlisted > 0 && <li class="unlisted">and {counted(unlisted, 'more consequence')}</li>}
        </ul>
      )}
    </>
  );
}

interface SymptomCellsProps {
  readonly symptom: Symptom;
  readonly subject: ResourceId | undefined;
}

function SymptomCells({ symptom, subject }: SymptomCellsProps): JSX.Element {
  const { about, title } = symptom;
  const isSubject = about && subject && resourceKey(about) === resourceKey(subject);
  return (
    <>
      {!isSubject && <About resource={about} />}{' '}
      <b class="title">
        <Name>{title}</Name>
      </b>{' '}
      <SymptomText symptom={symptom} />
    </>
  );
}

function About({ resource }: { readonly resource: ResourceId | undefined }): JSX.Element {
  return (
    <span class="about">
      {resource === undefined ? (
        <a href={hrefOf({ view: 'etcd' })}>etcd</a>
      ) : (
        <>
          <small>{kindLabels[resource.kind]}</small> <ResourceLink resource={resource} />
        </>
      )}
    </span>
  );
}

/** Returns a table column with the title of each row's problem, or no column if no row has a problem. */
export function whyColumn<Row extends { readonly problem?: Problem; readonly note?: string }>(
  rows: readonly Row[],
): Column<Row>[] {
  if (rows.every(({ problem, note }) => (problem ?? note) === undefined)) return [];
  const cell: Column<Row>['cell'] = ({ problem, note }) =>
    problem ? <Why problem={problem} /> : note && <Name>{note}</Name>;
  return [{ title: 'Why', cell }];
}

function Why({ problem: { severity, title, text } }: { readonly problem: Problem }): JSX.Element {
  return (
    <span class={`why ${severity}`} title={text}>
      <span class="visually-hidden">{severityLabels[severity]}: </span>
      <Name>{title}</Name>
    </span>
  );
}
