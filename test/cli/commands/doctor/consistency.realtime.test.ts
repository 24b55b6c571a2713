import { expect, it } from 'vitest';
import { checkConsistency } from '../../../../src/cli/commands/doctor/consistency.js';
import type { ReachableMember } from '../../../../src/cli/commands/doctor/finding.js';
import { type Conclave, FutureRevisionError, UnavailableError } from '../../../../src/index.js';

/** How a member differs from the others. A list has one value for each request, and its last value repeats. */
interface Member {
  readonly revisions?: readonly bigint[];
  readonly hashes?: readonly (number | Error)[];
  readonly compactRevision?: bigint;
  readonly isLearner?: boolean;
}

/** Returns the findings for the members a, b and c, of which only c is unusual. */
async function findingsIf(c: Member, keys = 1): Promise<string[]> {
  const names = ['a', 'b', 'c'];
  const memberAt = (endpoint: string): Member => (endpoint === 'c' ? c : {});
  const requests = new Map<readonly unknown[], number>();
  const next = <T>(values: readonly T[]): T => {
    const index = requests.get(values) ?? 0;
    requests.set(values, index + 1);
    return values[Math.min(index, values.length - 1)]!;
  };
  const unary = async (endpoint: string): Promise<object> => ({
    header: { revision: next(memberAt(endpoint).revisions ?? [9n]) },
    count: keys,
  });
  const hash = async ({ endpoint }: { endpoint: string }): Promise<object> => {
    const { hashes = [1], compactRevision = 5n } = memberAt(endpoint);
    const value = next(hashes);
    if (value instanceof Error) throw value;
    return {
      header: { memberId: BigInt(names.indexOf(endpoint)), revision: 9n },
      hash: value,
      compactRevision,
    };
  };
  const members = names.map((name, id) => ({ id: BigInt(id), name, isLearner: memberAt(name).isLearner }));
  const store = {
    timeoutMs: 1_000,
    cluster: { list: async () => ({ header: { clusterId: 1n }, members }) },
    context: { transport: { unary } },
    maintenance: { hash },
  };
  const findings = await checkConsistency({
    conclave: { store } as unknown as Conclave,
    reachable: members.map(
      ({ name, isLearner }) => ({ endpoint: name, status: { isLearner } }) as ReachableMember,
    ),
    hasLogin: false,
    sessionTtlMs: 15_000,
  });
  return findings.map(({ verdict, text }) => `${verdict}: ${text}`);
}

it.for<readonly [string, Member, ...RegExp[]]>([
  ['has another hash', { hashes: [2] }, /^problem: .* is 1 on a and b, but 2 on c$/],
  ['stays at a lower revision', { revisions: [8n] }, /^problem: .* is 9 on a and b, but 8 on c$/],
  ['lags at first', { revisions: [3n, 9n] }, /^ok/],
  ['serves a stale read', { revisions: [8n, 8n, 9n] }, /^ok/],
  ['shares a load balancer with one that lags', { hashes: [new FutureRevisionError('future'), 1] }, /^ok/],
  ['is compacted further', { hashes: [2], compactRevision: 7n }, /^warning: .*could not be compared/],
  ['is a learner', { isLearner: true, hashes: [2] }, /^note: 2 members .* not compared: c \(a learner\)$/],
  ['fails', { hashes: [new UnavailableError('down')] }, /^note: .* not compared: c$/, /^warning: c .*down/],
])('reports what is proven if a member %s', async ([, member, ...expected]) => {
  expect(await findingsIf(member)).toEqual(expected.map((text): unknown => expect.stringMatching(text)));
});

it('does not trust different hashes while there are no keys', async () => {
  expect(await findingsIf({ hashes: [2] }, 0)).toEqual([expect.stringMatching(/^warning/)]);
});
