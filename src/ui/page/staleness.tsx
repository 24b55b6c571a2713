import type { JSX } from 'preact';
import type { Summary } from '../../overview/views.js';
import { AwayFor } from './age.js';
import type { Sight } from './sight.js';

/** Says since when what is shown may be out of date. */
export function Staleness({
  sight,
  summary,
}: {
  readonly sight: Sight;
  readonly summary?: Summary;
}): JSX.Element | null {
  if (sight.refusal !== undefined)
    return (
      <div class="stale" role="alert">
        <b>Cannot load this page.</b> {sight.refusal}
      </div>
    );
  if (sight.lost !== undefined)
    return (
      <div class="stale">
        <b>
          The dashboard server has been unreachable for <AwayFor since={sight.lost.since} />.
        </b>{' '}
        <AsOf summary={summary} /> Reconnecting automatically. <small>{sight.lost.reason}</small>
      </div>
    );
  if (summary === undefined || summary.store.isAnswering) return null;
  return (
    <div class="stale">
      <b>
        etcd has been unreachable for <AwayFor since={summary.store.asOf} />.
      </b>{' '}
      <AsOf summary={summary} /> Applications that also cannot reach etcd cannot acquire locks, and lose the
      locks they hold when their leases expire. Reconnecting automatically.{' '}
      <small>{summary.store.error}</small>
    </div>
  );
}

function AsOf({ summary }: { readonly summary: Summary | undefined }): JSX.Element | null {
  if (summary === undefined) return null;
  return <>Showing data as of {new Date(summary.store.asOf).toLocaleTimeString()}.</>;
}
