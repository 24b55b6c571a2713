import { counted, durationText } from '../../../base/format.js';
import { processKey } from '../../../core/session/holder.js';
import { statusOf, type WaitReason } from '../../../client/ticket-status.js';
import { contentOf, reservationOf } from '../../../core/wait-queue/ticket-value.js';
import type { KeyValue } from '../../../store/model/results.js';
import { idOf, isSameResource } from '../resource-id.js';
import { holderOf, holdersOf, leaseOf, sinceOf } from '../resources/tickets.js';
import type { DecodedWaitQueue } from '../resources/wait-queues.js';
import type { ResourceId } from '../views.js';
import { ageText, type Finding, listText, longWaitMs, ownerName } from './finding.js';
import { hungCondition } from './handlers.js';
import type { StalledJob } from './stalled-jobs.js';
import type { AgedCycle } from './wait-cycles.js';
import { resourceText, type Waits, waitsAfter } from './waits.js';

/** What the processes are doing besides holding locks. */
export interface LockContext {
  readonly cycles: readonly AgedCycle[];
  readonly waits: Waits;
  readonly stalled: readonly StalledJob[];
  readonly now: number;
}

/** `LockContext`, with the oldest hung job of each process by `processKey`. */
interface Activities extends Pick<LockContext, 'waits' | 'now'> {
  readonly hung: ReadonlyMap<string, StalledJob>;
}

/** Reports deadlocks, and the locks that have been waited for a long time. */
export function checkLocks(
  waitQueues: readonly DecodedWaitQueue[],
  context: LockContext,
): readonly Finding[] {
  const inCycles = new Map<string, Set<string>>();
  for (const { links, leases } of context.cycles)
    for (const id of links.map(({ thing }) => idOf(thing)))
      inCycles.set(id, new Set([...(inCycles.get(id) ?? []), ...leases]));
  const { waits, stalled, now } = context;
  const hung = new Map(
    stalled.toReversed().flatMap((job) => (job.wait ? [] : [[processKey(job.holder), job]])),
  );
  const findings = context.cycles.map(deadlockFinding);
  for (const waitQueue of waitQueues) {
    // A standby candidate is meant to wait for months.
    if (waitQueue.kind === 'election' || waitMsOf(waitQueue.waiters, now) < longWaitMs) continue;
    const deadlocked = inCycles.size > 0 ? inCycles.get(idOf(waitQueue)) : undefined;
    if (!deadlocked) {
      findings.push(waitFinding(waitQueue, waitQueue.waiters, { waits, hung, now }));
      continue;
    }
    const bystanders = waitQueue.waiters.filter((ticket) => !deadlocked.has(leaseOf(ticket)));
    if (waitMsOf(bystanders, now) < longWaitMs) continue;
    const finding = waitFinding(waitQueue, bystanders, { waits: new Map(), hung: new Map(), now });
    findings.push({ ...finding, explains: [], causedBy: idOf(waitQueue) });
  }
  return findings;
}

function waitMsOf([first]: readonly KeyValue[], now: number): number {
  return now - ((first && sinceOf(first)) ?? now);
}

/** A cycle does not prove a deadlock, because one task of each process may hold while another waits. */
function deadlockFinding({ links, ageMs }: AgedCycle, index: number, all: readonly AgedCycle[]): Finding {
  const resources = links.map(({ thing }) => thing);
  const steps = links.map(({ holder, lease, thing, isWaiting }, i) => {
    const wanted = resources[(i + 1) % links.length] ?? thing;
    const verb = isWaiting ? 'is ahead in the wait queue of' : 'holds';
    return `${holder?.name ?? lease} ${verb} ${thing.name} and waits for ${wanted.name}`;
  });
  const [about] = resources;
  const earlier = all.slice(0, index).flatMap((cycle) => cycle.links);
  const shared = resources.find((resource) => earlier.some(({ thing }) => isSameResource(thing, resource)));
  const likelihood = ageMs < longWaitMs ? 'Possible' : 'Probable';
  return {
    cause: 'deadlock',
    title: `${likelihood} deadlock`,
    ageMs,
    resources,
    ...(about && { about }),
    explains: resources.map(idOf),
    causedBy: shared && idOf(shared),
    severity: ageMs < longWaitMs ? 'warning' : 'critical',
    text: `${steps.join('; ')} (${likelihood.toLowerCase()} deadlock of ${links.length} processes, for ${ageText(ageMs)})`,
    advice:
      'Terminate one process or force-release its lock. To prevent this, acquire locks in a fixed order or use multiLock().',
    processes: links.flatMap(({ holder }) => holder ?? []),
  };
}

/** Thousands of locks can have a finding, so it is built without object spreads, which are slow. */
function waitFinding(
  waitQueue: DecodedWaitQueue,
  waiters: readonly KeyValue[],
  activities: Activities,
): Finding {
  const ageMs = waitMsOf(waiters, activities.now);
  const first = waiters.slice(0, 1);
  const behind = waiters.length > 1 ? ` (${counted(waiters.length - 1, 'more waiter')})` : '';
  const {
    severity = 'warning',
    title,
    text,
    advice,
    causedBy,
    resources = [],
  } = describeHolders(waitQueue, activities);
  return {
    cause: 'lock-wait',
    about: waitQueue,
    severity,
    title,
    text: `${first.map(ownerName).join()} has been waiting ${ageText(ageMs)} for ${resourceText(waitQueue)}${behind}, ${text}`,
    advice,
    ageMs,
    explains: [idOf(waitQueue)],
    causedBy,
    resources,
    processes: holdersOf(waitQueue.holders.slice(0, 3).concat(first)),
  };
}

/** The part of a finding that depends on what blocks the waiters. `text` continues the description of the wait. */
type Description = Pick<Finding, 'title' | 'text' | 'advice' | 'causedBy' | 'resources'> &
  Partial<Pick<Finding, 'severity'>>;

function describeHolders(waitQueue: DecodedWaitQueue, activities: Activities): Description {
  const { waitsFor } = statusOf(waitQueue, waitQueue.waiters[0]);
  if (waitsFor) return describeFirstWaiter(waitQueue, waitsFor);
  const [holder, ...others] = waitQueue.holders;
  if (!holder)
    return {
      title: 'No holder',
      text: 'which has no holder',
      advice: 'Check the first waiter. It may be requesting more permits than the limit.',
    };
  const names = others.length === 0 ? ownerName(holder) : listText(waitQueue.holders.map(ownerName));
  // Several holders have held the lock for different times.
  const content = others.length === 0 ? contentOf(holder) : undefined;
  const reservation = reservationOf(holder);
  const heldSince = content?.heldSince ?? reservation?.since;
  const heldBy = waitQueue.kind === 'semaphore' ? 'whose permits are held by' : 'held by';
  const held = `${heldBy} ${names}${heldSince === undefined ? '' : ` for ${ageText(activities.now - heldSince)}`}`;
  if (holder.lease === 0n)
    return {
      severity: 'critical',
      title: 'Holder without a lease',
      text: `${held}. The holder's key has no lease and will never expire`,
      advice: 'If no process is using the lock, force-release it.',
    };
  if (reservation)
    return {
      title: 'Long wait for a reserved lock',
      text: `${held}${reservedText(reservation.until, activities.now)}`,
      advice: 'If its work was abandoned and you cannot wait for it to expire, force-release the lock.',
    };
  const leftMs = (content?.maxHoldUntil ?? 0) - activities.now;
  const leftText = leftMs < 3_600_000 ? ageText(leftMs) : durationText(leftMs); // `1 d` could hide 23 hours
  const limit = leftMs > 0 ? `. Its maxHoldMs ends the hold in ${leftText}` : '';
  const lockAdvice = limit
    ? `If you cannot wait that long, check on ${names} and request a release.`
    : `Check on ${names}. Request a release, or force-release the lock if its holder hangs.`;
  // Any holder that is still working may release the lock.
  const blocker = others.every((each) => blockerOf(each, waitQueue, activities))
    ? blockerOf(holder, waitQueue, activities)
    : undefined;
  return {
    title: waitQueue.kind === 'semaphore' ? 'No free permit' : 'Long wait for a lock',
    text: `${blocker ? `${heldBy} ${names}, ${blocker.text}` : held}${limit}`,
    advice:
      waitQueue.kind === 'semaphore'
        ? 'Check that the holders release their permits, or raise the limit.'
        : lockAdvice,
    causedBy: blocker?.condition,
    resources: blocker ? [blocker.resource] : [],
  };
}

function describeFirstWaiter({ namespace, name }: ResourceId, { reason, names }: WaitReason): Description {
  const resources = names
    .filter((other) => other !== name)
    .map((other): ResourceId => ({ namespace, kind: 'mutex', name: other }));
  if (reason === 'lock-delay')
    return {
      title: 'Lock delay',
      text: `which has no holder until the lock delay of ${listText(names)} has elapsed`,
      advice:
        'The previous holder crashed or lost the lock. Wait for the delay, which protects against its late writes.',
      resources,
    };
  return {
    title: 'Multi-lock waits for another lock',
    text: `which has no holder, because the multi-lock of its first waiter also needs ${listText(names)}`,
    advice: `Find out what blocks ${listText(names)}. Later waiters cannot overtake a multi-lock.`,
    causedBy: resources[0] && idOf(resources[0]),
    resources,
  };
}

function reservedText(until: number | undefined, now: number): string {
  if (until === undefined) return '';
  if (until > now) return `. It lasts at least ${ageText(until - now)} more`;
  return `. Its time ran out ${ageText(now - until)} ago, but every etcd election or restart restarts it`;
}

/** Finds what probably keeps a holder from releasing: a later wait of its process, or an earlier hung job. */
function blockerOf(
  hold: KeyValue,
  waitQueue: DecodedWaitQueue,
  { waits, hung, now }: Activities,
): { readonly condition: string; readonly resource: ResourceId; readonly text: string } | undefined {
  const process = holderOf(hold);
  if (!process) return undefined;
  for (const { since, resource } of waitsAfter(waits, process, hold.createRevision)) {
    if (now - since < longWaitMs) break; // later waits are shorter still
    if (!isSameResource(resource, waitQueue))
      return {
        condition: idOf(resource),
        resource,
        text: `probably while it waits for ${resourceText(resource)}`,
      };
  }
  const job = hung.get(processKey(process));
  if (!job || job.revision > hold.createRevision) return undefined;
  return {
    condition: hungCondition(job.queue),
    resource: job.queue,
    text: `probably in job ${job.id} of queue ${job.queue.name}`,
  };
}
