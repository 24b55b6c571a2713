import { useEffect, useState } from 'preact/hooks';
import type { View, ViewRequest } from '../../overview/views.js';
import { serverTime, setClock, stopClock } from './age.js';
import { watchView } from './view-stream.js';
import type { Route } from './route.js';

/** What the browser knows. */
export interface ViewState {
  /** The last view that came, and the route that it is of: while the next is on its way, this one stays. */
  readonly shown?: { readonly route: Route; readonly view: View };
  /** Since when the server is away, and why. */
  readonly lost?: { readonly since: string; readonly reason: string } | undefined;
  /** What the server has against showing this route. */
  readonly rejection?: string | undefined;
}

/** Follows the route while the page is visible: browsers keep six connections to a server, for all their tabs. */
export function useViewState(route: Route): ViewState {
  const [state, setState] = useState<ViewState>({});
  const isVisible = useIsVisible();
  const key = JSON.stringify(route);
  useEffect(() => {
    if (!isVisible) return undefined;
    const ending = new AbortController();
    setState(({ shown, lost }) => ({ ...(shown && { shown }), lost }));
    void watchView(requestOf(route), ending.signal, {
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
    return () => ending.abort();
  }, [key, isVisible]);
  return state;
}

function requestOf(route: Route): ViewRequest {
  if (route.view === 'etcd') return { view: 'home' };
  if (route.view === 'home') return { history: true, ...route };
  return route.view === 'queue' ? { state: 'auto', order: 'newest', history: true, ...route } : route;
}

function useIsVisible(): boolean {
  const [isVisible, setIsVisible] = useState(!document.hidden);
  useEffect(() => {
    const look = (): void => setIsVisible(!document.hidden);
    document.addEventListener('visibilitychange', look);
    return () => document.removeEventListener('visibilitychange', look);
  }, []);
  return isVisible;
}
