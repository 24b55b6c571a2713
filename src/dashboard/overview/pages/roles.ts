import type { IdentifiedParty } from '../../../barrier/party-text.js';
import type { KeyValue } from '../../../store/model/results.js';
import { isSameProcess, resourceOf } from '../resource-id.js';
import { holderOf } from '../resources/tickets.js';
import type { Snapshot } from '../snapshot.js';
import type { ProcessId, ResourceId, RoleView } from '../views.js';

/** Returns what a process takes part in besides its holds, waits and jobs. See `ProcessDetails.roles`. */
export function rolesOf(snapshot: Snapshot, process: ProcessId): readonly RoleView[] {
  const { barriers, gates, queues, groups, waitQueues, rateLimiters } = snapshot;
  const isOwner = (holder: ProcessId | undefined): boolean => isSameProcess(holder, process);
  const isOwn = (ticket: KeyValue): boolean => isOwner(holderOf(ticket));
  const idsIn = (parties: readonly IdentifiedParty[]): readonly (string | undefined)[] =>
    parties.filter(({ kv }) => isOwn(kv)).map(({ id }) => id);
  return [
    ...barriers.flatMap((barrier) =>
      idsIn(barrier.phase === 'inside' ? barrier.parties : barrier.awaited).map((id) =>
        roleIn(barrier, 'inside', id),
      ),
    ),
    ...gates
      .filter(({ closedBy }) => isOwner(closedBy))
      .map((gate) => roleIn(gate, gate.whileAlive ? 'closedWhileAlive' : 'closed')),
    ...queues
      .filter(({ activity }) => activity.workers.some(({ holder }) => isOwner(holder)))
      .map((queue) => roleIn(queue, 'worker')),
    ...groups.flatMap((group) =>
      group.members.flatMap(({ id, holder, standbys = [] }) => [
        ...(isOwner(holder) ? [roleIn(group, 'member', id)] : []),
        ...(standbys.some(isOwner) ? [roleIn(group, 'standby', id)] : []),
      ]),
    ),
    ...waitQueues
      .filter(({ kind, waiters }) => kind === 'election' && waiters.some(isOwn))
      .map((election) => roleIn(election, 'candidate')),
    ...rateLimiters.filter(({ granted }) => granted.some(isOwn)).map((limiter) => roleIn(limiter, 'tokens')),
    ...barriers
      .filter(({ kind }) => kind === 'latch')
      .flatMap((latch) => idsIn(latch.parties).map((id) => roleIn(latch, 'arrived', id))),
  ];
}

function roleIn(resource: ResourceId, role: RoleView['role'], id?: string): RoleView {
  return { ...resourceOf(resource), role, ...(id !== undefined && { id }) };
}
