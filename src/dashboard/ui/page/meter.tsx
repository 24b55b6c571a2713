import type { JSX } from 'preact';
import { numberText } from '../../../base/format.js';

/** Shows a count as "2 of 3" with a bar, or only the count if the total is unknown. */
export function Meter({
  count,
  total,
}: {
  readonly count: number;
  readonly total: number | undefined;
}): JSX.Element {
  if (total === undefined) return <>{numberText(count)}</>;
  return (
    <span class="meter">
      <span class="bar" aria-hidden="true">
        <i style={{ width: `${Math.min(100, (100 * count) / total)}%` }} />
      </span>
      {numberText(count)} of {numberText(total)}
    </span>
  );
}
