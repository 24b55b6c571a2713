import type { JSX } from 'preact';
import { useLayoutEffect } from 'preact/hooks';
import { numberText } from '../../../../base/format.js';
import type { JobScope, JobTab } from '../../../overview/views.js';
import { hrefOf, parseRoute, type QueueRoute } from '../route.js';
import { listedStates, tabDescriptions, tabLabels } from './states.js';

interface StateTabsProps {
  readonly route: QueueRoute;
  readonly selected: JobScope;
  readonly counts: Readonly<Partial<Record<JobTab, number>>>;
}

export function StateTabs({ route, selected, counts }: StateTabsProps): JSX.Element {
  usePinnedState(route, selected);
  const filter = { type: route.type ?? '', search: route.search ?? '' };
  return (
    <nav class="states" aria-label="Jobs by state">
      {listedStates.map((state) => (
        <a
          key={state}
          href={hrefOf({
            view: 'queue',
            thing: route.thing,
            state,
            ...(route.group !== undefined && { group: route.group }),
            ...(state !== 'completed' && filter),
          })}
          title={tabDescriptions[state]}
          aria-current={state === selected ? 'true' : undefined}
          class={counts[state] === 0 ? 'state-empty' : `state-${state}`}
        >
          {tabLabels[state]}{' '}
          {counts[state] !== undefined && (
            <b>
              {numberText(counts[state])}
              {state === 'completed' && <small> retained</small>}
            </b>
          )}
        </a>
      ))}
      {route.group === undefined && (
        <a
          href={hrefOf({
            view: 'queue',
            thing: route.thing,
            ...(filter.type || filter.search ? { ...filter, state: 'recent' } : { recent: 'all' }),
          })}
          title="The jobs that finished last, with any outcome"
          aria-current={route.recent || selected === 'recent' ? 'true' : undefined}
        >
          Recent
        </a>
      )}
    </nav>
  );
}

/**
 * Writes the state that the server selected into the URL. Otherwise the server would select it again for each
 * update, and the tab could change while the user reads.
 */
function usePinnedState(route: QueueRoute, state: JobScope): void {
  useLayoutEffect(() => {
    // A page stays visible while the next one loads, and must not undo that navigation.
    const isCurrent = hrefOf(parseRoute(location.hash)) === hrefOf(route);
    if (route.state === undefined && state !== 'all' && isCurrent)
      location.replace(hrefOf({ ...route, state }));
  }, [route, state]);
}
