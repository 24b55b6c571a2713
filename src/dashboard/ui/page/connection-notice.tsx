import type { JSX } from 'preact';
import type { Summary } from '../../overview/views.js';
import { Downtime } from './age.js';
import { Name } from './names.js';
import { hrefOf } from './route.js';
import { hasData, isIncomplete } from './summary.js';
import type { ViewState } from './view-state.js';

/** Explains why the page may be out of date or incomplete. */
export function ConnectionNotice({ state }: { readonly state: ViewState }): JSX.Element | null {
  const { summary } = state;
  if (state.rejection !== undefined)
    return (
      <div class="stale" role="alert">
        <b>Cannot load this page.</b> <Name>{state.rejection}</Name>
      </div>
    );
  if (state.lost !== undefined)
    return (
      <div class="stale">
        <b>
          The dashboard server has been unreachable for <Downtime since={state.lost.since} />.
        </b>{' '}
        <AsOf summary={state.shown?.view.summary} /> Reconnecting automatically.{' '}
        <small>{state.lost.reason}</small>
      </div>
    );
  if (summary === undefined) return null;
  if (summary.store.isAnswering)
    return isIncomplete(summary) && state.shown?.route.view !== 'etcd' ? <Incomplete /> : null;
  return (
    <div class="stale">
      <b>
        etcd has been {summary.store.isRejected ? 'inaccessible' : 'unreachable'} for{' '}
        <Downtime since={summary.store.asOf} />.
      </b>{' '}
      <AsOf summary={summary} /> Applications that also cannot reach etcd cannot acquire locks, and lose the
      locks they hold when their leases expire. Reconnecting automatically.{' '}
      <small>{summary.store.error}</small>
    </div>
  );
}

function Incomplete(): JSX.Element {
  return (
    <div class="stale incomplete">
      <b>Incomplete data.</b> Some keys could not be read, so this page may be out of date or omit holders,
      waiters and jobs. <a href={hrefOf({ view: 'etcd' })}>Show the reason</a>
    </div>
  );
}

function AsOf({ summary }: { readonly summary: Summary | undefined }): JSX.Element | null {
  if (summary === undefined || !hasData(summary)) return null;
  return <>Showing data as of {new Date(summary.store.asOf).toLocaleTimeString()}.</>;
}
