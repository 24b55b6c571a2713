import { useEffect, useState } from 'preact/hooks';
import type { View, ViewRequest } from '../../overview/views.js';
import { serverTime, setClock, stopClock } from './age.js';
import { watchView } from './view-stream.js';
import type { PageRoute } from './route.js';

/** The state of the connection to the server. */
export interface ViewState {
  /** The most recent view and its route. It remains while the view of the next route is loading. */
  readonly shown?: { readonly route: PageRoute; readonly view: View };
  /** When and why the server became unreachable. */
  readonly lost?: { readonly since: string; readonly reason: string } | undefined;
  /** The reason for which the server rejected the request. */
  readonly rejection?: string | undefined;
}

/**
 * Streams the view of a route while the tab is visible. Browsers allow only six connections per server across
 * all tabs.
 */
export function useViewState(route: PageRoute): ViewState {
  const [state, setState] = useState<ViewState>({});
  const isVisible = useIsVisible();
  const key = JSON.stringify(route);
  useEffect(() => {
    if (!isVisible) return undefined;
    const controller = new AbortController();
    setState(({ shown, lost }) => ({ ...(shown && { shown }), lost }));
    void watchView(requestOf(route), controller.signal, {
      onView: (view) => {
        setClock(view.summary);
        setState({ shown: { route, view } });
      },
      onLost: (reason) => {
        stopClock();
        setState((before) => ({
          ...before,
          lost: { since: before.lost?.since ?? new Date(serverTime()).toISOString(), reason },
        }));
      },
      onRejected: (rejection) => {
        stopClock();
        setState((before) => ({ ...before, lost: undefined, rejection }));
      },
    });
    return () => controller.abort();
  }, [key, isVisible]);
  return state;
}

function requestOf(route: PageRoute): ViewRequest {
  if (route.view === 'etcd') return { view: 'home' };
  if (route.view === 'home') return { history: true, ...route };
  if (route.view !== 'queue') return route;
  const state = (route.type ?? route.search) === undefined ? 'auto' : 'all';
  return { state, order: 'newest', history: true, ...route };
}

function useIsVisible(): boolean {
  const [isVisible, setIsVisible] = useState(!document.hidden);
  useEffect(() => {
    const update = (): void => setIsVisible(!document.hidden);
    document.addEventListener('visibilitychange', update);
    return () => document.removeEventListener('visibilitychange', update);
  }, []);
  return isVisible;
}
