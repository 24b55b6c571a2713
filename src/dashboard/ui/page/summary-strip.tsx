import type { JSX } from 'preact';
import { useContext } from 'preact/hooks';
import { counted, numberText, plural } from '../../../base/format.js';
import type { Summary } from '../../overview/views.js';
import { useHealthText } from './etcd-page.js';
import { hrefOf } from './route.js';
import { problemCounts, totalOf } from './summary.js';
import { IsLost } from './view-state.js';

interface SummaryStripProps {
  readonly summary: Summary;
  readonly namespace: string | undefined;
  readonly isEmpty: boolean;
}

/** Shows the page heading, the totals of the selected namespace and the health of etcd in one line. */
export function SummaryStrip({ summary, namespace, isEmpty }: SummaryStripProps): JSX.Element {
  const { critical, warning } = problemCounts(summary, namespace);
  const isKnown = !useContext(IsLost) && summary.store.isAnswering;
  const running = totalOf(summary, namespace, 'running');
  const totals = [
    [totalOf(summary, namespace, 'jobs') - running, 'waiting job'],
    [running, 'running job'],
    [totalOf(summary, namespace, 'dead'), 'dead letter'],
    [totalOf(summary, namespace, 'locks'), 'lock'],
    [totalOf(summary, namespace, 'waiters'), 'waiter'],
  ] as const;
  const healthyHeadline = isEmpty ? 'No resources in use' : <span class="healthy">No problems found</span>;
  return (
    <div class="summary">
      <h1 tabIndex={-1}>
        {critical > 0 && <span class="critical">{counted(critical, 'critical problem')}</span>}
        {critical > 0 && warning > 0 && ', '}
        {warning > 0 && <span class="warning">{counted(warning, 'warning')}</span>}
        {critical + warning === 0 && (isKnown ? healthyHeadline : 'Current state unknown')}
      </h1>
      {!isEmpty &&
        totals.map(([count, noun]) => (
          <span key={noun}>
            <b>{numberText(count)}</b> {plural(count, noun)}
          </span>
        ))}
      <a class={isKnown ? 'health' : 'health unreachable'} href={hrefOf({ view: 'etcd' })}>
        {useHealthText(summary)}
      </a>
    </div>
  );
}
