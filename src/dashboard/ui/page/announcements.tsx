import type { JSX } from 'preact';
import { useEffect, useRef, useState } from 'preact/hooks';
import { problemKey } from './problems.js';
import type { ViewState } from './view-state.js';

/** Announces new problems and changes of connectivity to screen readers. */
export function Announcements({ state: { summary, lost } }: { readonly state: ViewState }): JSX.Element {
  const known = useRef<ReadonlySet<string> | undefined>(undefined);
  const wasConnected = useRef(true);
  const [announcement, setAnnouncement] = useState('');
  const isConnected = lost === undefined && summary?.store.isAnswering !== false;
  useEffect(() => {
    if (summary === undefined) return;
    const added = summary.problems.filter((problem) => !known.current?.has(problemKey(problem)));
    const changes = known.current === undefined ? [] : added.map(({ text }) => text);
    if (isConnected !== wasConnected.current)
      changes.unshift(
        isConnected
          ? 'etcd is reachable again.'
          : 'Updates stopped: etcd or the dashboard server is unreachable.',
      );
    known.current = new Set(summary.problems.map(problemKey));
    wasConnected.current = isConnected;
    if (changes.length > 0) setAnnouncement(changes.join(' '));
  }, [summary, isConnected]);
  return (
    <p class="visually-hidden" role="log" aria-label="Recent changes">
      {summary && announcement}
    </p>
  );
}
