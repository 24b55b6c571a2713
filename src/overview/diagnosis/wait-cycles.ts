import type { WaitQueue } from '../resources/lines.js';
import { heldSinceOf, holderOf, leaseOf, sinceOf } from '../resources/tickets.js';
import type { WaitCycle } from '../views.js';

/** Processes acquire and wait for locks all the time, in many tasks, so only older waits form a cycle. */
const minAgeMs = 10_000;
const maxCycles = 20;

/** One session waits for a lock that another session holds. */
interface Edge {
  readonly from: string;
  readonly to: string;
  readonly link: WaitCycle['links'][number];
  /** The time since which both the wait and the hold have existed. */
  readonly since: number;
}

export interface AgedCycle extends WaitCycle {
  readonly ageMs: number;
}

/** Finds sessions that wait for each other. Returns each cycle once, the shortest first. */
export function findCycles(lines: readonly WaitQueue[], now: number): readonly AgedCycle[] {
  const graph = new Map<string, Edge[]>();
  for (const edge of edgesIn(lines, now)) {
    const own = graph.get(edge.from) ?? [];
    own.push(edge);
    graph.set(edge.from, own);
  }
  const cycles = new Map<string, readonly Edge[]>();
  for (const start of graph.keys()) {
    const cycle = shortestCycle(graph, start);
    if (!cycle) continue;
    const id = cycle
      .map(({ from }) => from)
      .sort()
      .join();
    if (!cycles.has(id)) cycles.set(id, cycle);
    if (cycles.size === maxCycles) break;
  }
  return [...cycles.values()]
    .sort((a, b) => a.length - b.length)
    .map((cycle) => ({
      links: cycle.map(({ link }) => link),
      ageMs: now - Math.max(...cycle.map(({ since }) => since)),
    }));
}

/** Only sessions that both hold and wait can be part of a cycle. */
function edgesIn(lines: readonly WaitQueue[], now: number): readonly Edge[] {
  const isOld = (since: number | undefined): boolean => since !== undefined && now - since >= minAgeMs;
  const contended = lines
    .filter(({ kind, waiters }) => kind !== 'election' && waiters.length > 0) // a candidate is not blocked
    .map(({ namespace, kind, name, holders, waiters }) => ({
      thing: { namespace, kind, name },
      holders: holders.filter((ticket) => isOld(heldSinceOf(ticket))),
      waiters: waiters.filter((ticket) => isOld(sinceOf(ticket))),
    }));
  const holding = new Set(contended.flatMap(({ holders }) => holders.map(({ lease }) => lease)));
  const waiting = new Set(contended.flatMap(({ waiters }) => waiters.map(({ lease }) => lease)));
  return contended.flatMap(({ thing, holders, waiters }) => {
    const blocking = holders.filter(({ lease }) => waiting.has(lease));
    const blocked = waiters.filter(({ lease }) => holding.has(lease));
    return blocked.flatMap((waiter) =>
      blocking.flatMap((ticket) => {
        const [from, to, holder] = [leaseOf(waiter), leaseOf(ticket), holderOf(ticket)];
        const since = Math.max(sinceOf(waiter) ?? now, heldSinceOf(ticket) ?? now);
        // It is normal for one task of a process to wait for another.
        return from === to
          ? []
          : [{ from, to, since, link: { thing, lease: to, ...(holder && { holder }) } }];
      }),
    );
  });
}

/** Searches breadth-first for a path back to `start`. */
function shortestCycle(
  graph: ReadonlyMap<string, readonly Edge[]>,
  start: string,
): readonly Edge[] | undefined {
  const reachedBy = new Map<string, Edge>();
  const sessions = [start];
  for (const session of sessions) {
    for (const edge of graph.get(session) ?? []) {
      if (reachedBy.has(edge.to)) continue;
      reachedBy.set(edge.to, edge);
      if (edge.to === start) return pathTo(start, reachedBy);
      sessions.push(edge.to);
    }
  }
  return undefined;
}

function pathTo(start: string, reachedBy: ReadonlyMap<string, Edge>): readonly Edge[] {
  const path: Edge[] = [];
  for (
    let edge = reachedBy.get(start);
    edge;
    edge = edge.from === start ? undefined : reachedBy.get(edge.from)
  )
    path.unshift(edge);
  return path;
}
