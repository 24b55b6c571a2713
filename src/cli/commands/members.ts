import type { Group, GroupChange, Member, ShardState } from '../../index.js';
import { type Command, command, type Context } from '../command.js';
import { parseCount } from '../args/option-values.js';
import { formatHolder, printTable } from '../io/printing.js';

export const members: Command = command({
  name: 'members',
  description: `List the members of a group.

Each row shows the member's ID, value, process, join time and fencing token.`,
  examples: ['conclave members web --watch', 'conclave members web --shards 64'],
  operands: ['NAME'],
  options: {
    watch: {
      description:
        'print a line whenever a member joins (+), changes its value (~) or leaves (-), until SIGINT or SIGTERM',
      excludes: ['shards'],
    },
    shards: {
      value: 'COUNT',
      description:
        'list shards instead, each with its assigned member and current owner; COUNT must match the shard count of the application',
      parse: parseCount,
    },
  },
  async run(conclave, { operands: [name], options: { watch, shards } }, context) {
    const group = conclave.group(name);
    if (watch) await printChanges(group, context);
    else if (shards !== undefined) await printShards(group, shards, context);
    else await printMembers(name, group, context);
  },
});

async function printMembers(
  name: string,
  group: Group,
  { isJson, print, reportEmpty }: Context,
): Promise<void> {
  const list = await group.members();
  const unreadable = list.unreadable.map(({ error, ...member }) => ({ ...member, error: error.message }));
  if (list.members.length + unreadable.length === 0)
    await reportEmpty(`group ${JSON.stringify(name)} has no members`);
  if (isJson) {
    print({ ...list, unreadable });
    return;
  }
  const rows = list.members.map(({ id, value, holder, since = '', fencingToken }) => {
    return [id, value, formatHolder(holder), since, String(fencingToken)];
  });
  const others = unreadable.map(({ id, error, fencingToken }) => {
    return [id, `(${error})`, '', '', String(fencingToken)];
  });
  printTable(['ID', 'VALUE', 'HOLDER', 'SINCE', 'TOKEN'], [...rows, ...others], ['SINCE']);
}

async function printChanges(group: Group, { signals, print }: Context): Promise<void> {
  await signals.untilStopped(async (signal) => {
    for await (const { revision, joined, updated, left, members: all } of group.watch({ signal }))
      print({ revision, joined, updated, left, members: all }, ...linesOf({ joined, updated, left }));
  });
}

function linesOf({ joined, updated, left }: Pick<GroupChange, 'joined' | 'updated' | 'left'>): string[] {
  const line = (sign: string, { id, value }: Member): string =>
    `${sign} ${id}${value === '' ? '' : `  ${value}`}`;
  return [
    ...left.map((member) => line('-', member)),
    ...updated.map((member) => line('~', member)),
    ...joined.map((member) => line('+', member)),
  ];
}

async function printShards(group: Group, count: number, { isJson, print }: Context): Promise<void> {
  const { revision, shards } = await group.shards(count).inspect();
  if (isJson) {
    print({ revision, shards });
    return;
  }
  printTable(['SHARD', 'MEMBER', 'OWNER', 'SINCE', 'TOKEN'], shards.map(shardCells), ['SINCE']);
}

function shardCells({ shard, assignedTo = '', owner }: ShardState): readonly string[] {
  if (!owner) return [String(shard), assignedTo, '', '', ''];
  const { holder, since = '', fencingToken } = owner;
  return [String(shard), assignedTo, formatHolder(holder), since, String(fencingToken)];
}
