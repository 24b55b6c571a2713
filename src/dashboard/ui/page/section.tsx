import type { ComponentChildren, JSX } from 'preact';
import { useId } from 'preact/hooks';
import { numberText } from '../../../base/format.js';

interface SectionProps {
  readonly title: string;
  /** The number of rows that are shown. */
  readonly shown: number;
  /** The number of rows that exist. @default shown */
  readonly count?: number;
  readonly children: ComponentChildren;
}

/** Shows a list under a heading with its length, or nothing if the list is empty. */
export function Section({ title, shown, count = shown, children }: SectionProps): JSX.Element | null {
  const id = useId();
  if (shown === 0) return null;
  return (
    <section aria-labelledby={id}>
      <h2 id={id}>
        {title}{' '}
        <small>
          {shown < count && `first ${numberText(shown)} of `}
          {numberText(count)}
        </small>
      </h2>
      {children}
    </section>
  );
}
