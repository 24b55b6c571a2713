import { ticketNameIn } from '../../../src/base/keys.js';
import type { Conclave, Hold, WaitQueueKind, WaitOptions } from '../../../src/index.js';
import { numberOf, textOf } from '../history/facts.js';
import { type Lifetime, lifetimesOf } from '../history/lifetimes.js';
import { type Change, operationsOf, type Violation } from '../history/record.js';
import { withNewClient } from './availability.js';
import { holdFacts } from './locking.js';
import type { Evidence, Workload, WorkloadContext } from './workload.js';

interface Resource {
  readonly kind: WaitQueueKind;
  acquire(conclave: Conclave, wait: WaitOptions): Promise<Hold>;
}

const name = 'resource';
const resources: readonly Resource[] = [
  { kind: 'mutex', acquire: (conclave, wait) => conclave.mutex(name).acquire(wait) },
  { kind: 'mutex', acquire: (conclave, wait) => conclave.multiLock(['another', name]).acquire(wait) },
  { kind: 'rwLock', acquire: (conclave, wait) => conclave.rwLock(name).write.acquire(wait) },
  { kind: 'semaphore', acquire: (conclave, wait) => conclave.semaphore(name, { limit: 2 }).acquire(wait) },
  { kind: 'election', acquire: (conclave, wait) => conclave.election(name).campaign('', wait) },
];

/** Holders of every kind, and operators that force-release them and exit, as the CLI does. */
export const forceRelease: Workload = {
  name: 'force-release',
  clients: 3,
  weight: 2,
  deniable: [],

  async runRound(context) {
    const { random, seed = 0 } = context;
    const resource = resources[seed % resources.length] as Resource;
    if (random.next() < 0.4) return force(context, resource);
    // A second task makes the release a local handover.
    const tasks = Array.from({ length: random.next() < 0.3 ? 2 : 1 }, () => hold(context, resource));
    for (const end of await Promise.allSettled(tasks)) if (end.status === 'rejected') throw end.reason;
  },

  sometimes: ['forceRelease: ok', 'release: ok', 'release: HOLD_LOST', 'loss found by a release'],
  check: checkReleases,
};

async function force(context: WorkloadContext, { kind }: Resource): Promise<void> {
  await context.pause(context.random.between(0, 300));
  await withNewClient(context, (operator) =>
    context.call('forceRelease', name, {}, () => operator.forceRelease(kind, name)),
  );
}

async function hold(context: WorkloadContext, resource: Resource): Promise<void> {
  const { conclave, random, signal } = context;
  const held = await resource.acquire(conclave, { signal, timeoutMs: Math.floor(random.between(1, 600)) });
  await context.pause(random.between(0, 500));
  const wasHeld = held.isHeld();
  const release = (): Promise<void> =>
    held.release().finally(() => {
      if (wasHeld && held.signal.aborted) context.note('loss found by a release', name);
    });
  await context.call('release', name, holdFacts(held), release, () => ({
    hasSessionEnded: held.session.signal.aborted,
  }));
}

/** Checks that no force-released hold was released successfully, unless its session ended during the call. */
function checkReleases({ entries, changes }: Evidence): Violation[] {
  const lifetimes = lifetimesOf(changes);
  const notices = changes.filter(({ type, key }) => type === 'put' && /\/session\/\w+\/forced\//.test(key));
  return operationsOf(entries).flatMap(({ call, client, input, outcome, output }) => {
    if (call !== 'release' || outcome !== 'ok' || output['hasSessionEnded']) return [];
    const [key, token] = [textOf(input, 'key'), numberOf(input, 'token')];
    const parts = lifetimes.filter((each) => each.createRevision === token && isSameTicket(each, { key }));
    const notice = notices.find((each) => parts.some((part) => isRemovedBy(part, each)));
    const what = `${client} released ${key} successfully, but it was force-released at revision ${notice?.revision}`;
    return notice ? [{ rule: 'release', what }] : [];
  });
}

function isRemovedBy(ticket: Lifetime, notice: Change): boolean {
  return ticket.deleteRevision === notice.revision && isSameTicket(ticket, notice);
}

function isSameTicket(a: { readonly key: string }, b: { readonly key: string }): boolean {
  return ticketNameIn(a.key) === ticketNameIn(b.key);
}
