import type { JSX } from 'preact';
import type { History } from '../../overview/views.js';

/** Shows the throughput, failures and backlog over time. */
export function HistoryCharts({ history }: { readonly history: History }): JSX.Element {
  return <div class="charts" data-start={history.start} />;
}
