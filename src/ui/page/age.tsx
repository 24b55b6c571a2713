import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { durationText } from '../../base/format.js';
import type { Summary } from '../../overview/views.js';

/**
 * The clock of whoever has looked at the store: that of the browser may be wrong. Ages stand still while nobody knows what has become of
 * things: "held for 3 m" would be a guess.
 */
let aheadMs = 0;
let stoppedAt: number | undefined;
const listeners = new Set<() => void>();

export function setClock({ at, store }: Summary): void {
  aheadMs = Date.parse(at) - Date.now();
  stoppedAt = store.isAnswering ? undefined : Date.parse(store.asOf);
}

export function stopClock(): void {
  stoppedAt ??= serverTime();
}

export function serverTime(): number {
  return Date.now() + aheadMs;
}

function now(): number {
  return stoppedAt ?? serverTime();
}

setInterval(() => {
  for (const listener of listeners) listener();
}, 1_000);

/** Draws the component again every second. */
export function useEverySecond(): void {
  const [, draw] = useState(0);
  useEffect(() => {
    const tick = (): void => draw((count) => count + 1);
    listeners.add(tick);
    return () => void listeners.delete(tick);
  }, []);
}

/** How long ago, or until when: `3 m 12 s`. */
export function Age({ since }: { readonly since: string }): JSX.Element {
  useEverySecond();
  return (
    <time dateTime={since} title={new Date(since).toLocaleString()}>
      {durationText(Math.abs(now() - Date.parse(since)))}
    </time>
  );
}

/** "in 3 m 12 s", "since 4 s" if it is late. */
export function Until({ time }: { readonly time: string }): JSX.Element {
  useEverySecond();
  return (
    <span class="nowrap">
      {Date.parse(time) > now() ? 'in ' : 'overdue by '}
      <Age since={time} />
    </span>
  );
}

/** How long the server has known that something is away: this one never stands still. */
export function Downtime({ since }: { readonly since: string }): JSX.Element {
  useEverySecond();
  return <span class="nowrap">{durationText(serverTime() - Date.parse(since))}</span>;
}
