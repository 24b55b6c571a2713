import type { JSX } from 'preact';
import { counted, numberText } from '../../../base/format.js';
import type { GroupView, View } from '../../overview/views.js';
import { Age } from './age.js';
import { Heading } from './heading.js';
import { HolderName, Name, ResourceLink, withCommas } from './names.js';
import { ProblemList, whyColumn } from './problems.js';
import { resourceKey } from './route.js';
import { type Column, Table } from './table.js';

type Member = GroupView['members'][number];

export function GroupTable({ groups }: { readonly groups: readonly GroupView[] }): JSX.Element {
  return (
    <Table
      label="Membership groups"
      columns={[nameColumn, ...whyColumn(groups), ...columns]}
      rows={groups}
      keyOf={resourceKey}
    />
  );
}

const nameColumn: Column<GroupView> = { title: 'Group', cell: (group) => <ResourceLink resource={group} /> };
const columns: readonly Column<GroupView>[] = [
  { title: 'Members', cell: ({ memberCount }) => numberText(memberCount) },
  {
    title: 'Shards',
    cell: ({ shardCount, orphanShards = [] }) =>
      shardCount !== undefined && (
        <>
          {numberText(shardCount)}
          {orphanShards.length > 0 && (
            <b class="dead">, {numberText(orphanShards.length)} without an owner</b>
          )}
        </>
      ),
  },
];

export function GroupPage({
  view: { group },
}: {
  readonly view: Extract<View, { readonly view: 'group' }>;
}): JSX.Element {
  const { members, memberCount, shardCount, orphanShards = [] } = group;
  return (
    <>
      <Heading kind="group" resource={group} />
      <p class="lead">
        {counted(memberCount, 'member')}
        {shardCount !== undefined && `, ${counted(shardCount, 'shard')}`}.
        {orphanShards.length > 0 && ` Shards without an owner: ${rangesText(orphanShards)}.`}
      </p>
      {group.problem && <ProblemList problems={[group.problem]} subject={group} />}
      {members.length > 0 && (
        <Table label="Members" columns={memberColumns(group)} rows={members} keyOf={({ id }) => id} />
      )}
    </>
  );
}

function memberColumns({ members, shardCount }: GroupView): Column<Member>[] {
  const hasShards = shardCount !== undefined;
  return [
    { title: 'Member', cell: ({ id }) => <Name>{id}</Name> },
    { title: 'Process', cell: ({ holder }) => <HolderName holder={holder} /> },
    { title: 'Member for', cell: ({ since }) => since && <Age since={since} /> },
    ...(hasShards ? [{ title: 'Shards', cell: ({ shards }: Member) => rangesText(shards) || 'none' }] : []),
    ...(members.some(({ standbys }) => standbys) ? [standbyColumn] : []),
    { title: 'Value', cell: ({ value }) => <Name>{value}</Name> },
  ];
}

const standbyColumn: Column<Member> = {
  title: 'Standbys',
  cell: ({ standbys = [] }) => withCommas(standbys.map((holder) => <HolderName holder={holder} />)),
};

/** Formats numbers as ranges, such as `0–3, 7`. */
export function rangesText(numbers: readonly number[]): string {
  const ranges: [number, number][] = [];
  for (const number of [...numbers].sort((a, b) => a - b)) {
    const last = ranges.at(-1);
    if (last?.[1] === number - 1) last[1] = number;
    else ranges.push([number, number]);
  }
  return ranges.map(([first, last]) => (first === last ? `${first}` : `${first}–${last}`)).join(', ');
}
