// Compares the data of the members. Each applies writes and compactions at its own pace during the comparison, so only
// some differences prove a divergence.
import { fromKey, get, isConclaveError, type Store, type StoreHash } from '../../../index.js';
import { isDenied } from '../../../store/request/rejections.js';
import { oneLine } from '../../failure.js';
import { type CheckContext, type CheckResult, note, ok, problem, warning } from './finding.js';

const check = 'consistency';
/** A compaction spoils the round that it overlaps. */
const maxRounds = 5;
/** A member reads its whole database to hash it. */
const hashTimeoutMs = 60_000;

export const divergenceAdvice =
  'stop the applications and repair the cluster (see "etcd members have diverged" in docs/operations/runbooks.md)';

/** What a member holds after it has applied everything that was committed before the request. */
interface State {
  readonly endpoint: string;
  readonly revision: bigint;
  readonly isEmpty: boolean;
}

interface MemberHash extends StoreHash {
  readonly endpoint: string;
}

/** The responses of all members for one revision. */
interface Round {
  /** The state with the highest revision at the start of the round. */
  readonly newest: State;
  /** Read after `newest`, so even a member that lags has reached that revision, unless it has diverged. */
  readonly states: readonly State[];
  readonly hashes: readonly MemberHash[];
}

/** Checks that all members have the same keys and history. Writes nothing, so it also works during an alarm. */
export async function checkConsistency({
  conclave: { store },
  reachable,
}: CheckContext): Promise<readonly CheckResult[]> {
  const list = await store.cluster.list();
  if (list.header.clusterId === 0n) return [note(check, 'skipped: `etcd grpc-proxy` hides the members')];
  const { members } = list;
  if (members.length === 1) return [];
  if (reachable.length === 0) return [needsRoot()]; // no member revealed its status
  const voters = new Voters(
    store,
    reachable.filter(({ status }) => !status.isLearner).map(({ endpoint }) => endpoint),
  );
  const outcome = await compare(voters);
  if (voters.isDenied) return [needsRoot()];
  const failures = voters.failures.map((failure) =>
    warning(check, failure, 'run conclave doctor again once that member is healthy'),
  );
  if ('verdict' in outcome) return [outcome, ...failures];

  const compared = new Set(outcome.hashes.map(({ header }) => header.memberId));
  const others = members.filter(({ id }) => !compared.has(id));
  const same = `${compared.size} members have the same data at revision ${outcome.newest.revision}`;
  if (others.length === 0) return [ok(check, `all ${same}`), ...failures];
  const names = others.map(({ id, name, isLearner }) => {
    return `${name || id.toString(16)}${isLearner ? ' (a learner)' : ''}`;
  });
  const text = `${compared.size > 1 ? same : 'skipped: only one member responded'}; not compared: ${names.join(', ')}`;
  const advice = 'to compare all voting members, pass the address of each in --endpoints';
  return [{ ...note(check, text), advice }, ...failures];
}

function needsRoot(): CheckResult {
  const text = 'skipped: only root may compare the data of the members';
  return { ...note(check, text), advice: 'run conclave doctor as root' };
}

/** Returns a round in which the members agree, or else the finding. */
async function compare(voters: Voters): Promise<Round | CheckResult> {
  let hasDiffered = false;
  for (let rounds = 0; rounds < maxRounds; rounds++) {
    const round = await voters.sample();
    if (!round) continue;
    const difference = differenceIn(round);
    // A second round rules out a stale read, which some releases serve after a leader change.
    if (difference !== undefined && hasDiffered) {
      const text = `the members have diverged, so two processes can hold the same lock: ${difference}`;
      return problem(check, text, divergenceAdvice);
    }
    if (difference !== undefined) hasDiffered = true;
    else if (new Set(round.hashes.map((each) => `${each.compactRevision} ${each.hash}`)).size === 1)
      return round;
  }
  const reason = voters.isAnyLeft
    ? 'they were at different stages of a compaction'
    : 'none of them responded';
  return warning(
    check,
    `the members could not be compared, because ${reason}`,
    'run conclave doctor again later',
  );
}

/** Describes what the members disagree on, unless a compaction can explain it. */
function differenceIn({ newest, states, hashes }: Round): string | undefined {
  if (states.some(({ revision }) => revision < newest.revision))
    return `after the same writes, the revision is ${valuesText(states, ({ revision }) => revision)}`;
  // Without any key, the hash includes the history that a running compaction has yet to delete.
  if (newest.isEmpty) return undefined;
  if (!hashes.some((a) => hashes.some((b) => a.compactRevision === b.compactRevision && a.hash !== b.hash)))
    return undefined;
  return `the hash of revision ${newest.revision} is ${valuesText(hashes, ({ hash }) => hash)}`;
}

/** Returns a string such as "7 on a and b, but 6 on c". */
function valuesText<T extends { readonly endpoint: string }>(
  responses: readonly T[],
  valueOf: (response: T) => bigint | number,
): string {
  return [...Map.groupBy(responses, valueOf)]
    .map(([value, group]) => `${value} on ${group.map(({ endpoint }) => endpoint).join(' and ')}`)
    .join(', but ');
}

/** Queries the voting members, and stops querying a member once it has failed. */
class Voters {
  readonly failures: string[] = [];
  isDenied = false;
  readonly #store: Store;
  readonly #endpoints: Set<string>;

  constructor(store: Store, endpoints: readonly string[]) {
    this.#store = store;
    this.#endpoints = new Set(endpoints);
  }

  get isAnyLeft(): boolean {
    return this.#endpoints.size > 0;
  }

  /** @returns undefined if no member responded, or if a member could not hash the revision */
  async sample(): Promise<Round | undefined> {
    const [newest] = (await this.#readStates()).toSorted((a, b) => Number(b.revision - a.revision));
    if (!newest) return undefined;
    const states = await this.#readStates();
    const hashes: MemberHash[] = [];
    // One member at a time, because a member applies no writes while it hashes.
    for (const state of states.filter(({ revision }) => revision >= newest.revision)) {
      const { endpoint } = state;
      try {
        hashes.push({ endpoint, ...(await this.#hash(state, newest.revision)) });
      } catch (error) {
        // Behind a load balancer, the request may have gone to another member, which lags.
        if (isConclaveError(error, 'COMPACTED') || isConclaveError(error, 'FUTURE_REVISION'))
          return undefined;
        this.#drop(endpoint, error);
      }
    }
    return { newest, states, hashes };
  }

  /** Bypasses the store, which would fail over from a member whose revision is too low. */
  async #readStates(): Promise<readonly State[]> {
    const { context, timeoutMs } = this.#store;
    const everything = get(fromKey('\0'), { countOnly: true });
    const reads = [...this.#endpoints].map(async (endpoint) => {
      try {
        const options = { signal: AbortSignal.timeout(timeoutMs), requireLeader: true };
        const { header, count } = await context.transport.unary(endpoint, 'get', everything, options);
        return [{ endpoint, revision: header.revision, isEmpty: count === 0 }];
      } catch (error) {
        this.#drop(endpoint, error);
        return [];
      }
    });
    return (await Promise.all(reads)).flat();
  }

  async #hash(state: State, revision: bigint): Promise<StoreHash> {
    const { maintenance } = this.#store;
    const options = { endpoint: state.endpoint, timeoutMs: hashTimeoutMs };
    if (state.revision === revision) {
      // An idle cluster is compacted up to its latest revision, which some releases then hash only if it is not named.
      const latest = await maintenance.hash(options);
      if (latest.header.revision === revision) return latest;
    }
    return maintenance.hash({ ...options, revision });
  }

  #drop(endpoint: string, error: unknown): void {
    if (isDenied(error)) this.isDenied = true;
    this.#endpoints.delete(endpoint);
    this.failures.push(`${endpoint} was not compared: ${oneLine(error)}`);
  }
}
