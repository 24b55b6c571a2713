import { messageKey, sessionKey, ticketNameIn } from '../base/keys.js';
import type { Wait } from '../base/wait.js';
import { commitExactlyOnceAcrossSessions } from '../core/commit/exactly-once.js';
import { backgroundClient } from '../core/context/background-client.js';
import { revokeTicket } from '../core/hold/request-release.js';
import { encodeMessage } from '../core/session/release-message.js';
import { readContent } from '../core/wait-queue/ticket-value.js';
import { compare, type Op, prefix, put } from '../store/model/operations.js';
import { planIntake } from './enqueue/lane-intake.js';
import { laneEnqueue } from './enqueue/transaction.js';
import { queueTokens } from './limits/queue-limits.js';
import { QueueMaintenance } from './maintenance/maintenance.js';
import { GroupPromotion } from './maintenance/promote-grouped.js';
import { KeyClearing } from './manage/clear-keys.js';
import { afterCancel } from './manage/trailing-floors.js';
import { combineMoves } from './model/batch.js';
import type { QueueContext, RetriedJob, StoredForm } from './model/context.js';
import { lanesOf, pinFloors, readFloors } from './model/floors.js';
import { locate } from './model/locate.js';
import type { AtRevision, RunningLocation } from './model/location.js';
import { rewriteWaiting } from './model/rewrite.js';
import type { JobTarget } from './model/target.js';
import { transition } from './model/transition.js';
import type { QueueFormat } from './queue-format.js';
import { inspectGroup, inspectQueue } from './read/inspect.js';
import { changesIn, lastState, untilMoved } from './read/keyed-events.js';
import { Slicer } from './read/slicer.js';
import { announceLimits } from './worker/idle/wake-up.js';
import { Consumer } from './worker/worker-loop.js';

const form: StoredForm = {
  planIntake,
  locate,
  inspector(context, group) {
    if (group !== undefined) return (signal) => inspectGroup(context, group, signal);
    const slicer = new Slicer(context.layout);
    return () => inspectQueue(context, slicer);
  },
  cancelWaiting({ layout }, from, end) {
    const to = { kind: 'cancelled', at: end?.at ?? 0, lease: end?.lease } as const;
    return transition(layout, { cause: 'cancel', from, to, recent: end?.recent });
  },
  rewriteWaiting,
  setNextRun: ({ layout }, { location: from }, nextRun) =>
    transition(layout, { cause: 'setNextRun', from, nextRun }),
  announceLimits,
  queueTokens,
  lanesOf: (layout) => ({
    above: (priority) => layout.ready.above(priority),
    priorityIn: (key) => layout.laneIn(key).priority,
  }),
  afterCancel,
  requestStop,
  async forceRelease({ client, layout }, { id, message }, wait) {
    const { kvs } = await client.store.get(prefix(layout.claimsOf(id)), { signal: wait.signal });
    return kvs[0] !== undefined && revokeTicket(client, kvs[0], { message }, wait);
  },
  retryDead,
  changeDecoder:
    ({ layout }) =>
    (_, events) =>
      changesIn(layout, events),
  lastState,
  untilMoved,
};

/** Format 1, in which each job has keys of its own. */
export const keyedFormat: QueueFormat = {
  form,
  enqueue: laneEnqueue,
  Clearing: KeyClearing,
  open(context, options, onGroup) {
    const groups = new GroupPromotion({ ...context, client: backgroundClient(context.client) }, options);
    const maintenance = new QueueMaintenance(context, { maxCrashes: options.maxCrashes, groups });
    return {
      groups,
      maintenance,
      consumer: new Consumer(context, { options, groups, maintenance, onGroup }),
    };
  },
};

async function requestStop(
  context: QueueContext,
  { location: from, revision }: AtRevision<RunningLocation>,
  { signal }: Wait,
): Promise<boolean> {
  const { client, layout } = context;
  const notices = await noticeTo(context, from);
  const move = transition(layout, {
    cause: 'requestCancel',
    from,
    cancelledAt: client.runtime.wallNow(),
  });
  // The transition would also drop a next run that is requested after the read.
  const noLaterRun = compare.modRevision(layout.heldOf(from.id), '<', revision + 1n);
  const request = { if: [...move.if, noLaterRun], then: [...move.then, ...notices] };
  return (await commitExactlyOnceAcrossSessions(client, request, signal)).isDone;
}

async function noticeTo({ client }: QueueContext, { claim }: RunningLocation): Promise<readonly Op[]> {
  const { options, runtime } = client;
  const namespace = claim?.kv && readContent(claim.kv)?.holder?.ns;
  if (!claim?.kv || namespace === undefined) return [];
  const { leaseId } = await client.session();
  const key = messageKey(sessionKey(namespace, claim.kv.lease), 'ask', ticketNameIn(claim.key));
  const message = encodeMessage({ by: options.holder, reason: 'cancelled', at: runtime.wallNow() });
  return [put(key, message, { lease: leaseId })];
}

async function retryDead(
  { client, layout }: QueueContext,
  jobs: readonly RetriedJob[],
  signal: AbortSignal,
): Promise<boolean> {
  const bodies = jobs.flatMap(({ from }) => from.letter?.body ?? []);
  const floors = await readFloors(client.store, lanesOf(layout, bodies), { signal });
  const moves = [];
  for (const [index, { from, readUnresolved }] of jobs.entries()) {
    const after = await readUnresolved();
    const to: JobTarget =
      after.length > 0
        ? { kind: 'held', after, runAt: undefined, index }
        : { kind: 'lane', position: floors.at(index) };
    moves.push(transition(layout, { cause: 'retryDead', from, to }));
  }
  const { isDone } = await commitExactlyOnceAcrossSessions(client, combineMoves([floors, ...moves]), signal);
  if (!isDone) pinFloors(client, floors.if);
  return isDone;
}
