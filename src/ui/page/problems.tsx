import type { JSX } from 'preact';
import { useRef } from 'preact/hooks';
import type { Problem, ResourceId } from '../../overview/views.js';
import { kindLabels } from './names.js';
import { hrefOf, routeOf } from './route.js';
import { useStableRows } from './stable-rows.js';

const severityWords = { critical: 'Critical', warning: 'Warning' } as const;

/** The same problem a moment later, when its numbers and ages have changed, has the same key. */
export function problemKey({ about, text, severity }: Problem): string {
  return JSON.stringify([severity, about ?? null, text.replace(/[\d,.]+ ?[dhms]?\b/g, '')]);
}

interface ProblemListProps {
  readonly problems: readonly Problem[];
  /** The resource whose page shows the list. It is not linked. */
  readonly subject?: ResourceId;
}

export function ProblemList({ problems, subject }: ProblemListProps): JSX.Element {
  const list = useRef<HTMLUListElement>(null);
  const stable = useStableRows(problems, problemKey, list);
  return (
    <ul class="problems" ref={list}>
      {stable.rows.map((problem) => (
        <li
          key={problemKey(problem)}
          data-key={problemKey(problem)}
          class={stable.isRemoved(problem) ? 'removed' : ''}
        >
          <ProblemCard problem={problem} isHere={subject !== undefined} />
        </li>
      ))}
    </ul>
  );
}

/** On the page of the thing itself it needs no link. */
function ProblemCard({
  problem,
  isHere = false,
}: {
  readonly problem: Problem;
  readonly isHere?: boolean;
}): JSX.Element {
  const { severity, about, text, advice } = problem;
  return (
    <div class={`problem ${severity}`}>
      <b class="severity">{severityWords[severity]}</b>
      <p>
        {about && !isHere ? <a href={hrefOf(routeOf(about))}>{text}</a> : text}
        {about && !isHere && <small> {kindLabels[about.kind]}</small>}
      </p>
      <p class="advice">{advice}</p>
    </div>
  );
}
