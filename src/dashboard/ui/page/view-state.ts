import { type Context, createContext } from 'preact';
import { useEffect, useLayoutEffect, useState } from 'preact/hooks';
import type { Summary, View, ViewRequest } from '../../overview/views.js';
import { serverTime, setClock, stopClock } from './age.js';
import { watchView } from './view-stream.js';
import { hrefOf, type PageRoute, pathOfPage } from './route.js';

/** The state of the connection to the server. */
interface Connection {
  /** The most recent view and its route. */
  readonly shown?: { readonly route: PageRoute; readonly view: View } | undefined;
  /** When and why the server became unreachable. */
  readonly lost?: { readonly since: string; readonly reason: string } | undefined;
  /** The reason for which the server rejected the request. */
  readonly rejection?: string | undefined;
}

/**
 * The state of the current address. `shown` has another route only while a tab, a filter or a part of the same page
 * loads, so that the page keeps its fields and its scroll position.
 */
export interface ViewState extends Connection {
  /** The most recent summary of any page. */
  readonly summary: Summary | undefined;
  readonly isLoading: boolean;
}

/** Whether the view of the current address has yet to arrive. */
export const IsLoading: Context<boolean> = createContext(false);

/** Whether the server is unreachable, so that nothing is known about the current health of etcd or the work. */
export const IsLost: Context<boolean> = createContext(false);

/**
 * Streams the view of a route while the tab is visible. Browsers allow only six connections per server across
 * all tabs.
 */
export function useViewState(route: PageRoute): ViewState {
  const [state, setState] = useState<Connection>({});
  const isVisible = useIsVisible();
  const address = hrefOf(route);
  useLayoutEffect(() => {
    if (!isVisible) return undefined;
    const controller = new AbortController();
    setState(({ shown, lost }) => ({ shown, lost }));
    void watchView(requestOf(route), controller.signal, {
      onView: (view) => {
        setClock(view.summary);
        setState({ shown: { route, view } });
      },
      onLost: (reason, silentMs) => {
        const at = serverTime() - silentMs;
        stopClock(at);
        setState((before) => ({
          ...before,
          lost: { since: before.lost?.since ?? new Date(at).toISOString(), reason },
        }));
      },
      // The user may have lost the right to see the data, so none of it is kept.
      onRejected: (rejection) => setState({ rejection }),
    });
    return () => controller.abort();
  }, [address, isVisible]);
  const { shown, lost, rejection } = state;
  const isCurrent = shown !== undefined && hrefOf(shown.route) === address;
  const isSamePage = shown !== undefined && pathOfPage(shown.route) === pathOfPage(route);
  return {
    ...state,
    shown: isCurrent || (isSamePage && lost === undefined) ? shown : undefined,
    summary: shown?.view.summary,
    isLoading: !isCurrent && lost === undefined && rejection === undefined,
  };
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
