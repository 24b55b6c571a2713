import { type Conclave, type GroupChange, isConclaveError, type Membership } from '../../../src/index.js';
import { type Facts, type Json, notesOf, operationsOf } from '../history/record.js';
import { judgeMembers, judgeWatch, membersOf } from '../history/invariants/members.js';
import { judgeErrors } from '../history/invariants/reasons.js';
import { grouped } from './grouped.js';
import { whole } from './locking.js';
import { patience } from './patience.js';
import { mayHaveLostHistory } from './struck.js';
import type { Desk, Workload } from './workload.js';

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

  async turn(desk) {
    const { random, signal, conclave } = desk;
    if (!lists.has(conclave)) watch(desk);
    const author = `${desk.name}/${random.uint32()}`;
    const id = ids[whole(desk, 0, ids.length - 1)] ?? '';
    const wait = { id, signal, timeoutMs: patience(random) };
    const member = await desk.call('join', name, { id, author }, () =>
      conclave.group(name).join(`${author}.0`, wait),
    );
    const token = member.fencingToken;
    try {
      for (let number = 1, last = whole(desk, 0, 3); number <= last && !signal.aborted; number++) {
        await desk.pause(random.between(0, 1_000));
        await update(desk, member, `${author}.${number}`);
      }
      if (member.isRegistered() && member.fencingToken !== token) desk.note('registered again', name);
    } finally {
      await desk.call('leave', name, { id, author }, () => member.leave());
    }
  },

  judge({ entries, changes, namespace, lagMs = 0 }) {
    const folder = `${namespace}/group/${name}/`;
    const its = changes.filter(({ key }) => key.startsWith(folder));
    const states = membersOf(its, folder);
    const operations = operationsOf(entries).filter(({ on }) => on === name);
    const told = grouped(
      notesOf(entries).filter(({ what, on }) => what === 'change' && on === name),
      ({ client }) => client,
    );
    return [
      ...judgeMembers(operations, its, states, lagMs),
      ...[...told].flatMap(([client, notes]) =>
        judgeWatch(
          notes.map(({ facts }) => facts),
          states,
          { isWhole: !mayHaveLostHistory(entries) },
        ).map((what) => ({ rule: 'I7', what: `${client}: ${what}` })),
      ),
      ...judgeErrors(operations),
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
async function update(desk: Desk, member: Membership, value: string): Promise<void> {
  const { signal, random, conclave } = desk;
  const wait = { signal, timeoutMs: patience(random) };
  await desk.call('update', name, { value }, () => member.update(value, wait));
  const isTold = (): boolean =>
    lists.get(conclave)?.last?.members.some((each) => each.value === value) ?? false;
  // After a loss, another client may have taken the member's id.
  while (member.isRegistered() && !signal.aborted && !isTold()) await desk.pause(20);
}

function watch(desk: Desk): void {
  const { conclave, signal } = desk;
  const list: { last: GroupChange | undefined } = { last: undefined };
  lists.set(conclave, list);
  const read = async (): Promise<void> => {
    for await (const change of conclave.group(name).watch({ signal })) {
      list.last = change;
      desk.note('change', name, factsOf(change));
    }
  };
  read().catch((error: unknown) => {
    if (error !== signal.reason && !isConclaveError(error, 'CLOSED')) desk.note('change', name, {});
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
