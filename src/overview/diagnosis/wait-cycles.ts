import { heldSinceOf, holderOf, leaseOf, sinceOf, type Standing } from '../resources/lines.js';
import type { WaitCycle } from '../views.js';

/** Processes take and wait for locks all the time, in many tasks: only what has stood so for a while can be a circle that stays. */
const standingMs = 10_000;
const mostCircles = 20;

/** A session waits for what another one holds. */
interface Wait {
  readonly from: string;
  readonly to: string;
  readonly link: WaitCycle['links'][number];
  /** Since when the one waits and the other holds. */
  readonly since: number;
}

export interface StandingCircle extends WaitCycle {
  /** For how long it has been closed. */
  readonly ageMs: number;
}

/** Sessions that wait for each other, each circle once and the shortest first. @param now wall clock */
export function findCircles(lines: readonly Standing[], now: number): readonly StandingCircle[] {
  const waits = new Map<string, Wait[]>();
  for (const wait of waitsIn(lines, now)) {
    const own = waits.get(wait.from) ?? [];
    own.push(wait);
    waits.set(wait.from, own);
  }
  const circles = new Map<string, readonly Wait[]>();
  for (const start of waits.keys()) {
    const circle = shortestCircle(waits, start);
    if (!circle) continue;
    const id = circle
      .map(({ from }) => from)
      .sort()
      .join();
    if (!circles.has(id)) circles.set(id, circle);
    if (circles.size === mostCircles) break;
  }
  return [...circles.values()]
    .sort((a, b) => a.length - b.length)
    .map((circle) => ({
      links: circle.map(({ link }) => link),
      ageMs: now - Math.max(...circle.map(({ since }) => since)),
    }));
}

/** Only sessions that hold and wait can be part of a circle. */
function waitsIn(lines: readonly Standing[], now: number): readonly Wait[] {
  const isOld = (since: number | undefined): boolean => since !== undefined && now - since >= standingMs;
  const crowded = lines
    .filter(({ kind, waiters }) => kind !== 'election' && waiters.length > 0) // a candidate does its work all the same
    .map(({ namespace, kind, name, holders, waiters }) => ({
      thing: { namespace, kind, name },
      holders: holders.filter((ticket) => isOld(heldSinceOf(ticket))),
      waiters: waiters.filter((ticket) => isOld(sinceOf(ticket))),
    }));
  const holding = new Set(crowded.flatMap(({ holders }) => holders.map(leaseOf)));
  const waiting = new Set(crowded.flatMap(({ waiters }) => waiters.map(leaseOf)));
  return crowded.flatMap(({ thing, holders, waiters }) => {
    const blocking = holders.filter((ticket) => waiting.has(leaseOf(ticket)));
    const blocked = waiters.filter((ticket) => holding.has(leaseOf(ticket)));
    return blocked.flatMap((waiter) =>
      blocking.flatMap((ticket) => {
        const [from, to, holder] = [leaseOf(waiter), leaseOf(ticket), holderOf(ticket)];
        const since = Math.max(sinceOf(waiter) ?? now, heldSinceOf(ticket) ?? now);
        // Two tasks of one process may wait for each other's locks as any two do.
        return from === to
          ? []
          : [{ from, to, since, link: { thing, lease: to, ...(holder && { holder }) } }];
      }),
    );
  });
}

/** Breadth first, back to where it began. */
function shortestCircle(
  waits: ReadonlyMap<string, readonly Wait[]>,
  start: string,
): readonly Wait[] | undefined {
  const cameBy = new Map<string, Wait>();
  const sessions = [start];
  for (const session of sessions) {
    for (const wait of waits.get(session) ?? []) {
      if (cameBy.has(wait.to)) continue;
      cameBy.set(wait.to, wait);
      if (wait.to === start) return wayTo(start, cameBy);
      sessions.push(wait.to);
    }
  }
  return undefined;
}

function wayTo(start: string, cameBy: ReadonlyMap<string, Wait>): readonly Wait[] {
  const way: Wait[] = [];
  for (let wait = cameBy.get(start); wait; wait = wait.from === start ? undefined : cameBy.get(wait.from))
    way.unshift(wait);
  return way;
}
