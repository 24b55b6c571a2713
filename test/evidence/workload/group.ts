import { type Conclave, type GroupChange, isConclaveError, type Membership } from '../../../src/index.js';
import { type Facts, type Json, notesOf, operationsOf } from '../history/record.js';
import { checkMembers, checkWatch, membersOf } from '../history/invariants/members.js';
import { checkUnexpectedErrors } from '../history/invariants/reasons.js';
import { afterCompactions } from '../history/invariants/skipped-changes.js';
import { grouped } from './grouped.js';
import { randomInt } from './locking.js';
import { randomTimeoutMs } from './random-timeout.js';
import type { WorkloadContext, Workload } from './workload.js';

const name = 'g';
const ids = ['a', 'b', 'c', 'd'];

/** The latest change that each client has received. */
const lists = new WeakMap<Conclave, { last: GroupChange | undefined }>();

/**
 * Clients join a group, update their values, and leave. Each watches the group, and verifies that it sees its
 * own updates.
 */
export const group: Workload = {
  name: 'group',
  clients: 3,
  sometimes: ['join: ok', 'join: WAIT_TIMEOUT', 'update: ok', 'leave: ok', 'registered again', 'change'],

  async runRound(context) {
    const { random, signal, conclave } = context;
    if (!lists.has(conclave)) watch(context);
    const author = `${context.name}/${random.uint32()}`;
    const id = ids[randomInt(context, 0, ids.length - 1)] ?? '';
    const wait = { id, signal, timeoutMs: randomTimeoutMs(random) };
    const member = await context.call('join', name, { id, author }, () =>
      conclave.group(name).join(`${author}.0`, wait),
    );
    const token = member.fencingToken;
    try {
      for (let number = 1, last = randomInt(context, 0, 3); number <= last && !signal.aborted; number++) {
        await context.pause(random.between(0, 1_000));
        await update(context, member, `${author}.${number}`);
      }
      if (member.isRegistered() && member.fencingToken !== token) context.note('registered again', name);
    } finally {
      await context.call('leave', name, { id, author }, () => member.leave());
    }
  },

  check({ entries, changes, namespace, lagMs = 0 }) {
    const keyPrefix = `${namespace}/group/${name}/`;
    const own = changes.filter(({ key }) => key.startsWith(keyPrefix));
    const states = membersOf(own, keyPrefix);
    const operations = operationsOf(entries).filter(({ on }) => on === name);
    const maySkip = afterCompactions({ entries, changes });
    const reported = grouped(
      notesOf(entries).filter(({ what, on }) => what === 'change' && on === name),
      ({ client }) => client,
    );
    return [
      ...checkMembers(operations, own, states, lagMs),
      ...[...reported].flatMap(([client, notes]) =>
        checkWatch(notes, states, maySkip).map((what) => ({ rule: 'I7', what: `${client}: ${what}` })),
      ),
      ...checkUnexpectedErrors(operations),
      ...operations
        .filter(({ error }) => error === 'HOLD_LOST')
        .map(({ call, client }) => ({ rule: 'I10', what: `${client}: ${call} ended with the registration` })),
    ];
  },
};

/**
 * Updates the value, and resolves when the client's watch has reported it. A missed notification blocks the
 * client.
 */
async function update(context: WorkloadContext, member: Membership, value: string): Promise<void> {
  const { signal, random, conclave } = context;
  const wait = { signal, timeoutMs: randomTimeoutMs(random) };
  await context.call('update', name, { value }, () => member.update(value, wait));
  const isNotified = (): boolean =>
    lists.get(conclave)?.last?.members.some((each) => each.value === value) ?? false;
  // After a loss, another client may have taken the member's id.
  while (member.isRegistered() && !signal.aborted && !isNotified()) await context.pause(20);
}

function watch(context: WorkloadContext): void {
  const { conclave, signal } = context;
  const list: { last: GroupChange | undefined } = { last: undefined };
  lists.set(conclave, list);
  const read = async (): Promise<void> => {
    for await (const change of conclave.group(name).watch({ signal })) {
      list.last = change;
      context.note('change', name, factsOf(change));
    }
  };
  read().catch((error: unknown) => {
    if (error !== signal.reason && !isConclaveError(error, 'CLOSED')) context.note('change', name, {});
  });
}

function factsOf({ revision, members, joined, updated, left }: GroupChange): Facts {
  const pairs = (all: GroupChange['members']): Json => all.map(({ key, value }) => [key, value]);
  return {
    revision: Number(revision),
    members: pairs(members),
    joined: pairs(joined),
    updated: pairs(updated),
    left: pairs(left),
  };
}
