import { useLayoutEffect, useRef } from 'preact/hooks';
import { pathOfPage } from './route.js';
import type { ViewState } from './view-state.js';

/** Moves the focus to the heading of each new page, for users of a keyboard or a screen reader. */
export function useFocusOnHeading({ shown }: ViewState): void {
  const page = shown && pathOfPage(shown.route);
  const isFirst = useRef(true);
  useLayoutEffect(() => {
    if (page === undefined) return;
    if (isFirst.current) isFirst.current = false;
    else if (!(document.activeElement instanceof HTMLInputElement)) {
      scrollTo(0, 0);
      document.querySelector<HTMLElement>('h1')?.focus({ preventScroll: true });
    }
  }, [page]);
}

/**
 * Returns the keyboard focus to the page when the focused element is removed: from a dialog to its button, and from
 * a button that is gone to the nearest control. A click leaves no such focus, which would hold the rows in place.
 */
export function useFocusRecovery(): void {
  useLayoutEffect(() => {
    let focused: Element | undefined;
    let fallbacks: readonly Element[] = [];
    const remember = ({ type, target }: Event): void => {
      if (!(target instanceof Element)) return;
      focused = target;
      if (target.closest('dialog, .toast')) return;
      fallbacks = target.matches(type === 'keydown' ? 'main *' : 'main :focus-visible')
        ? surroundingsOf(target)
        : [];
    };
    const observer = new MutationObserver(() => {
      if (focused?.isConnected !== false || document.activeElement !== document.body) return;
      focused = undefined;
      fallbacks.map(controlOf).find(Boolean)?.focus({ preventScroll: true });
    });
    observer.observe(document.body, { childList: true, subtree: true });
    const events = ['focusin', 'keydown'];
    for (const type of events) document.addEventListener(type, remember);
    return () => {
      observer.disconnect();
      for (const type of events) document.removeEventListener(type, remember);
    };
  }, []);
}

/** Lists an element and its ancestors, nearest first. A row is followed by its neighbors. */
function surroundingsOf(element: Element | null): readonly Element[] {
  if (element === null || element.id === 'app') return [];
  const neighbors = element.matches('tr') ? [element.nextElementSibling, element.previousElementSibling] : [];
  return [element, ...neighbors.filter((row) => row !== null), ...surroundingsOf(element.parentElement)];
}

function controlOf(element: Element): HTMLElement | null {
  const control = 'h1, a[href], button:enabled, input';
  if (!(element instanceof HTMLElement) || !element.isConnected) return null;
  return element.matches(control) ? element : element.querySelector(control);
}
