import { isConclaveError, type MemberList } from '../../../src/index.js';
import { numberOf } from '../history/facts.js';
import { notesOf } from '../history/record.js';
import { statesOf } from '../history/states.js';
import { randomTimeoutMs } from './random-timeout.js';
import { slowSchema } from './slow-schema.js';
import type { Evidence, Workload, WorkloadContext } from './workload.js';

const name = 'g';

/** Members with a schema update their values concurrently, beside members whose values that schema rejects. */
// guarantees.md: rejected-update
export const validatedGroup: Workload = {
  name: 'validated-group',
  weight: 2,
  sometimes: ['update: ok', 'update: INVALID_VALUE', 'list', 'unreadable member'],

  async runRound(context) {
    const { conclave, random, signal } = context;
    const id = String(random.uint32());
    const wait = { signal, timeoutMs: randomTimeoutMs(random) };
    if (random.next() < 0.3) {
      await using _ = await conclave.group(name).join('"foreign"', { id, ...wait });
      await context.pause(random.between(0, 800));
      return;
    }
    const group = conclave.group(name, { schema: slowSchema(context) });
    await using member = await group.join(`valid/${id}/0`, { id, ...wait });
    const updates = [1, 2, 3].map(async (number) => {
      const value = `${random.next() < 0.3 ? 'rejected' : 'valid'}/${id}/${number}`;
      try {
        await context.call('update', name, { value }, () => member.update(value, wait));
      } catch (error) {
        if (!isConclaveError(error, 'INVALID_VALUE')) throw error;
      }
    });
    await Promise.all(updates);
    noteList(context, await group.members({ signal }));
    await context.pause(random.between(0, 300));
  },

  check: (evidence) =>
    [...wrongValues(evidence), ...wrongLists(evidence)].map((what) => ({ rule: 'schema', what })),
};

function noteList(context: WorkloadContext, { revision, members, unreadable }: MemberList): void {
  if (unreadable.length > 0) context.note('unreadable member', name);
  const values = [...members.map(({ value }) => value), ...unreadable.map(() => 'foreign')];
  context.note('list', name, { revision: Number(revision), values: values.sort(), readable: members.length });
}

/** A rejected value is never stored, and an update never overtakes a later one while the schema checks it. */
function* wrongValues({ changes, namespace }: Evidence): Generator<string> {
  const latest = new Map<string, string>();
  for (const { type, key, value, revision } of changes) {
    if (type !== 'put' || !key.startsWith(`${namespace}/group/${name}/`)) continue;
    const stored = valueIn(value);
    if (stored.startsWith('rejected')) yield `${stored} is stored at revision ${revision}`;
    else if (stored < (latest.get(key) ?? ''))
      yield `${stored} replaces a later value at revision ${revision}`;
    latest.set(key, stored);
  }
}

/** A list has the members at its revision, and reports exactly the foreign ones as unreadable. */
function* wrongLists({ entries, changes, namespace }: Evidence): Generator<string> {
  const states = statesOf(changes, `${namespace}/group/${name}/`);
  for (const { client, facts } of notesOf(entries).filter(({ what }) => what === 'list')) {
    const { keys } = states.findLast(({ revision }) => revision <= numberOf(facts, 'revision'))!;
    // A member that has lost its session may wait behind its own earlier ticket.
    const newestFirst = [...keys.values()].sort((a, b) => b.createRevision - a.createRevision);
    const byId = new Map(newestFirst.map(({ key, value }) => [key.split('/').at(-2), valueIn(value)]));
    const values = [...byId.values()].sort();
    const readable = values.filter((each) => each !== 'foreign').length;
    if (JSON.stringify(facts['values']) !== JSON.stringify(values) || facts['readable'] !== readable)
      yield `${client} lists ${JSON.stringify(facts)}, but the members are ${values.join()}`;
  }
}

function valueIn(ticket: string): string {
  return /(valid|rejected)\/\d+\/\d|foreign/.exec(ticket)?.[0] ?? '';
}
