import type { JSX } from 'preact';
import type { Summary } from '../../overview/views.js';
import { Downtime } from './age.js';
import type { ViewState } from './view-state.js';

/** Says since when what is shown may be out of date. */
export function ConnectionNotice({
  state,
  summary,
}: {
  readonly state: ViewState;
  readonly summary?: Summary;
}): JSX.Element | null {
  if (state.rejection !== undefined)
    return (
      <div class="stale" role="alert">
        <b>Cannot load this page.</b> {state.rejection}
      </div>
    );
  if (state.lost !== undefined)
    return (
      <div class="stale">
        <b>
          The dashboard server has been unreachable for <Downtime since={state.lost.since} />.
        </b>{' '}
        <AsOf summary={summary} /> Reconnecting automatically. <small>{state.lost.reason}</small>
      </div>
    );
  if (summary === undefined || summary.store.isAnswering) return null;
  return (
    <div class="stale">
      <b>
        etcd has been unreachable for <Downtime since={summary.store.asOf} />.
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
