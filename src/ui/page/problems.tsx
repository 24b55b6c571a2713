import type { JSX } from 'preact';
import { useRef } from 'preact/hooks';
import type { Problem } from '../../overview/views.js';
import { kindWords } from './names.js';
import { addressOf, placeOf } from './place.js';
import { useSteadyRows } from './steady-rows.js';

const severityWords = { critical: 'Critical', warning: 'Warning' } as const;

/** The same problem a moment later, when its numbers and ages have changed, has the same key. */
export function problemKey({ about, text, severity }: Problem): string {
  return JSON.stringify([severity, about ?? null, text.replace(/[\d,.]+ ?[dhms]?\b/g, '')]);
}

export function Problems({ problems }: { readonly problems: readonly Problem[] }): JSX.Element {
  const list = useRef<HTMLUListElement>(null);
  const steady = useSteadyRows(problems, problemKey, list);
  return (
    <ul class="problems" ref={list}>
      {steady.rows.map((problem) => (
        <li
          key={problemKey(problem)}
          data-key={problemKey(problem)}
          class={steady.isGone(problem) ? 'gone' : ''}
        >
          <ProblemText problem={problem} />
        </li>
      ))}
    </ul>
  );
}

/** On the page of the thing itself it needs no link. */
export function ProblemText({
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
        {about && !isHere ? <a href={addressOf(placeOf(about))}>{text}</a> : text}
        {about && !isHere && <small> {kindWords[about.kind]}</small>}
      </p>
      <p class="advice">{advice}</p>
    </div>
  );
}
