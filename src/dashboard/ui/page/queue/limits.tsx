import type { JSX } from 'preact';
import { exactDurationText, numberText } from '../../../../base/format.js';
import type { LimitView, RateView } from '../../../overview/views.js';

/** Shows a concurrency or a rate, and its origin. */
export function Limit({ limit }: { readonly limit: LimitView<number | RateView> | undefined }): JSX.Element {
  if (!limit) return <>–</>;
  const { value, source } = limit;
  return (
    <span class="nowrap">
      {typeof value === 'number' ? numberText(value) : rateText(value)}{' '}
      <small class={`limit-${source}`}>{source}</small>
    </span>
  );
}

export function rateText({ max, perMs }: RateView): string {
  return `${numberText(max)} per ${exactDurationText(perMs)}`;
}
