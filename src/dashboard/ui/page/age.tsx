import type { JSX } from 'preact';
import { useEffect, useState } from 'preact/hooks';
import { durationText, type HoldBounds, overdueText, timeLeftText } from '../../../base/format.js';
import type { Summary } from '../../overview/views.js';

/**
 * The offset of the server's clock, which is used because the browser's clock may be wrong. Ages freeze while
 * the data is stale, because "held for 3 m" would then be a guess.
 */
let aheadMs = 0;
let stoppedAt: number | undefined;
const listeners = new Set<() => void>();

export function setClock({ at, store }: Summary): void {
  aheadMs = Date.parse(at) - Date.now();
  stoppedAt = store.isAnswering ? undefined : Date.parse(store.asOf);
}

export function stopClock(at: number): void {
  stoppedAt ??= at;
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

/** Renders the component again every second. */
export function useEverySecond(): void {
  const [, draw] = useState(0);
  useEffect(() => {
    const tick = (): void => draw((count) => count + 1);
    listeners.add(tick);
    return () => void listeners.delete(tick);
  }, []);
}

/** Shows the time between now and `since`, such as `3 m 12 s`. */
export function Age({ since }: { readonly since: string }): JSX.Element {
  useEverySecond();
  return (
    <time dateTime={since} title={new Date(since).toLocaleString()}>
      {durationText(Math.abs(now() - Date.parse(since)))}
    </time>
  );
}

/** Shows "in 3 m 12 s", or "overdue by 4 s" once the time has passed. */
export function Until({ time }: { readonly time: string }): JSX.Element {
  useEverySecond();
  return (
    <span class="nowrap">
      {Date.parse(time) > now() ? 'in ' : 'overdue by '}
      <Age since={time} />
    </span>
  );
}

/** Shows how long a reservation lasts at least, or a hold with a limit at most. */
export function TimeLeft({ of: holder }: { readonly of: HoldBounds }): JSX.Element {
  useEverySecond();
  const end = holder.reservedUntil ?? holder.maxHoldUntil;
  const overdue = overdueText(holder, now());
  return (
    <>
      <time class="nowrap" dateTime={end} title={end && new Date(end).toLocaleString()}>
        {timeLeftText(holder, now())}
      </time>
      {overdue && <small>: {overdue}</small>}
    </>
  );
}

/** Shows the duration of an outage. Unlike `Age`, it never freezes. */
export function Downtime({ since }: { readonly since: string }): JSX.Element {
  useEverySecond();
  return <span class="nowrap">{durationText(serverTime() - Date.parse(since))}</span>;
}
