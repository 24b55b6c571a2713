import type { Random } from '../../../../src/testing/random.js';
import type { Quality } from '../rig/links.js';
import { between, client, from, type Link, member, type Node } from '../rig/node.js';
import type { Need, Rig } from '../rig/rig.js';
import type { Nemesis, FaultContext } from './nemesis.js';
import { anyClient, anyMember, holder, leader, othersThan, pick, range, type Target } from './targets.js';

const membersOf = (rig: Rig): Node[] => range(rig.members).map(member);
const clientsOf = (rig: Rig): Node[] => range(rig.clients).map(client);

type Choice = (context: FaultContext, random: Random) => Promise<readonly Link[]>;

function cutting(name: string, needs: readonly Need[], choose: Choice): Nemesis {
  const inject: Nemesis['inject'] = async (context, random) =>
    context.rig.links.cut(await choose(context, random));
  return { name, needs, inject };
}

/** Partitions one member, together with the clients that `choose` returns, from the majority. */
function minority(
  name: string,
  target: Target,
  choose: (context: FaultContext, random: Random) => Promise<number[]>,
): Nemesis {
  return cutting(name, ['netns', 'three members'], async (context, random) => {
    const alone = await target.select(context, random);
    const slots = (await choose(context, random)).map(client);
    const side = [member(alone), ...slots];
    const rest = [...membersOf(context.rig), ...clientsOf(context.rig)].filter(
      (node) => !side.includes(node),
    );
    return between(side, rest);
  });
}

function fromPeers(target: Target): Nemesis {
  return cutting(
    `${target.name} cut off from its peers`,
    ['netns', 'three members'],
    async (context, random) => {
      const alone = await target.select(context, random);
      return between([member(alone)], othersThan(context.rig.members, alone).map(member));
    },
  );
}

function fromOneMember(name: string, target: Target, links: (slot: Node, member: Node) => Link[]): Nemesis {
  return cutting(name, [], async (context, random) =>
    links(client(await target.select(context, random)), member(await anyMember.select(context, random))),
  );
}

function fromAllMembers(target: Target): Nemesis {
  return cutting(`${target.name} cut off from all members`, [], async (context, random) =>
    between([client(await target.select(context, random))], membersOf(context.rig)),
  );
}

const oneWay = (name: string, links: (one: Node, others: Node[]) => Link[], target: Target): Nemesis =>
  cutting(name, ['netns', 'three members'], async (context, random) => {
    const one = await target.select(context, random);
    const other = pick(random, othersThan(context.rig.members, one));
    return links(member(one), [member(other)]);
  });

function unplugging(target: Target, node: (index: number) => Node): Nemesis {
  return {
    name: `${target.name} unplugged`,
    needs: ['netns'],
    inject: async (context, random) => context.rig.links.unplug(node(await target.select(context, random))),
  };
}

/** Degrades the links between all nodes. */
function degrading(name: string, draw: (random: Random) => Quality): Nemesis {
  return {
    name,
    needs: ['netns'],
    inject: async ({ rig }, random) => {
      const nodes = [...membersOf(rig), ...clientsOf(rig)];
      return rig.links.degrade(from(nodes, nodes), draw(random));
    },
  };
}

const responsesLost: Nemesis = {
  name: 'responses to a client lost',
  needs: ['loopback'],
  inject: async (context, random) => {
    const slot = client(await anyClient.select(context, random));
    const resetAfterMs = Math.round(random.between(0, 200));
    return context.rig.links.loseResponses(from(membersOf(context.rig), [slot]), resetAfterMs);
  },
};

const halfOfTheClients = async ({ rig }: FaultContext, random: Random): Promise<number[]> =>
  range(rig.clients).filter(() => random.next() < 0.5);

export const networkNemeses: readonly Nemesis[] = [
  fromPeers(leader),
  minority('the leader alone with some clients', leader, halfOfTheClients),
  minority('a member alone with some clients', anyMember, halfOfTheClients),
  minority('a member alone with the holder', anyMember, async (...args) => [await holder.select(...args)]),
  oneWay('packets from the leader to a follower dropped', (one, others) => from([one], others), leader),
  oneWay('packets from a follower to the leader dropped', (one, others) => from(others, [one]), leader),
  oneWay('two members apart', (one, others) => between([one], others), anyMember),
  fromOneMember('a client cut off from a member', anyClient, (slot, other) => between([slot], [other])),
  fromOneMember('packets from a client to a member dropped', anyClient, (slot, other) =>
    from([slot], [other]),
  ),
  fromOneMember('packets from a member to a client dropped', anyClient, (slot, other) =>
    from([other], [slot]),
  ),
  fromOneMember('packets from a member to the holder dropped', holder, (slot, other) =>
    from([other], [slot]),
  ),
  fromAllMembers(anyClient),
  fromAllMembers(holder),
  unplugging(leader, member),
  unplugging(anyMember, member),
  unplugging(holder, client),
  degrading('packets lost', (random) => ({ loss: random.between(0.1, 0.5) })),
  degrading('packets late', () => ({ delayMs: 40, jitterMs: 10 })),
  degrading('packets doubled', (random) => ({ duplicates: random.between(0.02, 0.2) })),
  degrading('packets late, lost and doubled', () => ({
    delayMs: 40,
    jitterMs: 10,
    loss: 0.05,
    duplicates: 0.02,
  })),
  responsesLost,
];
