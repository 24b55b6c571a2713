import { counted } from '../../base/format.js';
import { contentOf } from '../../line/ticket-value.js';
import type { KeyValue } from '../../store/model/results.js';
import { idOf, isSame, isSameProcess, processKey } from '../resource-id.js';
import type { WaitQueue } from '../resources/lines.js';
import { holderOf, holdersOf, leaseOf, sinceOf } from '../resources/tickets.js';
import { ageText, type Finding, listText, longWaitMs, nameOf } from './finding.js';
import { hungCondition } from './handlers.js';
import type { StalledJob } from './stalled-jobs.js';
import type { AgedCycle } from './wait-cycles.js';
import { resourceText, type Wait } from './waits.js';

/** What the processes are doing besides holding locks. */
export interface LockContext {
  readonly cycles: readonly AgedCycle[];
  readonly waits: ReadonlyMap<string, readonly Wait[]>;
  readonly stalled: readonly StalledJob[];
  readonly now: number;
}

/** Reports deadlocks, and the locks that have been waited for a long time. */
export function checkLocks(lines: readonly WaitQueue[], context: LockContext): readonly Finding[] {
  const inCycles = new Map<string, Set<string>>();
  for (const { links, leases } of context.cycles)
    for (const id of links.map(({ thing }) => idOf(thing)))
      inCycles.set(id, new Set([...(inCycles.get(id) ?? []), ...leases]));
  // A standby candidate is meant to wait for months.
  const contended = lines.filter(({ kind, waiters }) => waiters.length > 0 && kind !== 'election');
  return [
    ...context.cycles.map(deadlockFinding),
    ...contended.flatMap((line) => {
      const deadlocked = inCycles.get(idOf(line));
      if (!deadlocked) return checkWaiters(line, line.waiters, context) ?? [];
      const bystanders = line.waiters.filter((ticket) => !deadlocked.has(leaseOf(ticket)));
      const finding = checkWaiters(line, bystanders, { ...context, waits: new Map(), stalled: [] });
      return finding ? { ...finding, explains: [], causedBy: idOf(line) } : [];
    }),
  ];
}

/** A cycle does not prove a deadlock, because one task of each process may hold while another waits. */
function deadlockFinding({ links, ageMs }: AgedCycle, index: number, all: readonly AgedCycle[]): Finding {
  const resources = links.map(({ thing }) => thing);
  const steps = links.map(({ holder, lease, thing }, i) => {
    const wanted = resources[(i + 1) % links.length] ?? thing;
    return `${holder?.name ?? lease} holds ${thing.name} and waits for ${wanted.name}`;
  });
  const [about] = resources;
  const earlier = all.slice(0, index).flatMap((cycle) => cycle.links);
  const shared = resources.find((resource) => earlier.some(({ thing }) => isSame(thing, resource)));
  const likelihood = ageMs < longWaitMs ? 'Possible' : 'Probable';
  return {
    ...{ cause: 'deadlock', title: `${likelihood} deadlock`, ageMs, resources, ...(about && { about }) },
    ...{ explains: resources.map(idOf), causedBy: shared && idOf(shared) },
    severity: ageMs < longWaitMs ? 'warning' : 'critical',
    text: `${steps.join('; ')} (${likelihood.toLowerCase()} deadlock of ${links.length} processes, for ${ageText(ageMs)})`,
    advice:
      'Terminate one process or force-release its lock. To prevent this, acquire locks in a fixed order or use multiLock().',
    processes: links.flatMap(({ holder }) => holder ?? []),
  };
}

function checkWaiters(
  line: WaitQueue,
  waiters: readonly KeyValue[],
  context: LockContext,
): Finding | undefined {
  const { now } = context;
  const [first] = waiters;
  const ageMs = first ? now - (sinceOf(first) ?? now) : 0;
  if (!first || ageMs < longWaitMs) return undefined;
  const { holders } = line;
  const finding = {
    ...({ cause: 'lock-wait', about: line, ageMs, severity: 'warning', explains: [idOf(line)] } as const),
    processes: holdersOf([...holders.slice(0, 3), first]),
  };
  const behind = waiters.length > 1 ? ` (${counted(waiters.length - 1, 'more waiter')})` : '';
  const wait = `${nameOf(first)} has been waiting ${ageText(ageMs)} for ${resourceText(line)}${behind}`;
  const [holder] = holders;
  if (!holder)
    return {
      ...{ ...finding, title: 'No holder', text: `${wait}, which has no holder` },
      advice: 'Check the first waiter. It may be requesting more permits than the limit.',
    };
  const names = listText(holders.map(nameOf));
  const heldSince = contentOf(holder)?.heldSince;
  const held = `held by ${names}${heldSince === undefined ? '' : ` for ${ageText(now - heldSince)}`}`;
  if (holder.lease === 0n)
    return {
      ...{ ...finding, severity: 'critical', title: 'Holder without a lease' },
      text: `${wait}, ${held}. The holder's key has no lease and will never expire`,
      advice: 'If no process is using the lock, force-release it.',
    };
  const title = line.kind === 'semaphore' ? 'No free permit' : 'Long wait for a lock';
  const advice = `Check what ${names} ${names.includes(' and ') ? 'are' : 'is'} doing. Request a release, or force-release the lock if the holder hangs.`;
  // Any holder that is still working may release the lock.
  const blocker = holders.every((each) => blockerOf(each, line, context)) && blockerOf(holder, line, context);
  if (!blocker) return { ...finding, title, text: `${wait}, ${held}`, advice };
  return {
    ...finding,
    title,
    text: `${wait}, held by ${names}, ${blocker.text}`,
    advice,
    causedBy: blocker.condition,
  };
}

/** Finds what probably keeps a holder from releasing: a later wait of its process, or an earlier hung job. */
function blockerOf(
  hold: KeyValue,
  line: WaitQueue,
  { waits, stalled, now }: LockContext,
): { readonly condition: string; readonly text: string } | undefined {
  const process = holderOf(hold);
  if (!process) return undefined;
  const wait = waits
    .get(processKey(process))
    ?.find(
      ({ revision, since, resource }) =>
        revision > hold.createRevision && now - since >= longWaitMs && !isSame(resource, line),
    );
  if (wait)
    return {
      condition: idOf(wait.resource),
      text: `probably while it waits for ${resourceText(wait.resource)}`,
    };
  const job = stalled.find(
    (each) => !each.wait && each.revision < hold.createRevision && isSameProcess(each.holder, process),
  );
  return (
    job && {
      condition: hungCondition(job.queue),
      text: `probably in job ${job.id} of queue ${job.queue.name}`,
    }
  );
}
