import type {
  Candidate,
  Conclave,
  NameOrPath,
  TicketInfo,
  WaitQueueKind,
  TicketStatus,
} from '../../index.js';
import type { ValueOption } from '../args/option.js';
import { oneOf } from '../args/option-values.js';

type Ticket = (TicketInfo | Candidate) & TicketStatus;

/** The holders and waiters of a resource. */
export interface Inspection {
  /** The revision of the read. Absent for elections. */
  readonly revision?: bigint;
  /** The limit of a semaphore, or `null` if none is stored and no ticket records one. */
  readonly limit?: number | null;
  /** The number of semaphore permits in use. */
  readonly used?: number;
  /** Whether more permits are in use than the limit allows, because the limit was lowered. */
  readonly isOverLimit?: boolean;
  readonly holders: readonly Ticket[];
  /** The waiters, in the order in which they will acquire the resource. */
  readonly waiters: readonly Ticket[];
}

const inspections: Readonly<
  Record<WaitQueueKind, (conclave: Conclave, place: NameOrPath) => Promise<Inspection>>
> = {
  mutex: async (conclave, place) => {
    const { holder, ...state } = await conclave.mutex(place).inspect();
    return { ...state, holders: holder ? [holder] : [] };
  },
  rwLock: (conclave, place) => conclave.rwLock(place).inspect(),
  semaphore: async (conclave, place) => {
    const { limit = null, ...state } = await conclave.semaphore(place).inspect();
    return { ...state, limit };
  },
  election: async (conclave, place) => {
    const [leader, ...waiters] = await conclave.election(place).candidates();
    return { holders: leader ? [leader] : [], waiters };
  },
};

/** All kinds of resources that can be held. */
export const allKinds: readonly WaitQueueKind[] = Object.keys(inspections) as WaitQueueKind[];

/** Returns the command-line spelling of a kind, such as `rwlock` for the library's `rwLock`. */
export function wordFor(kind: WaitQueueKind): string {
  return kind.toLowerCase();
}

/** @param omitted help text that describes the default when the option is omitted */
export function kindOption(omitted: string): ValueOption<WaitQueueKind> {
  return {
    value: 'KIND',
    description: `one of ${allKinds.map(wordFor).join(', ')} (default: ${omitted})`,
    parse: oneOf(allKinds),
  };
}

export interface KindInUse extends Inspection {
  readonly kind: WaitQueueKind;
}

export async function inspectKind(
  conclave: Conclave,
  kind: WaitQueueKind,
  place: NameOrPath,
): Promise<KindInUse> {
  const state = await inspections[kind](conclave, place);
  if (typeof place !== 'string' || state.holders.length === 0) return { kind, ...state };
  const statuses = await conclave.readStatuses(kind, place);
  const withStatus = (ticket: Ticket): Ticket => ({ ...ticket, ...statuses.get(ticket.fencingToken) });
  const admitted = state.holders.map(withStatus);
  return {
    kind,
    ...state,
    holders: admitted.filter(({ waitsFor }) => !waitsFor),
    waiters: [...admitted.filter(({ waitsFor }) => waitsFor), ...state.waiters],
  };
}

/**
 * Returns every kind that is in use under this name. For example, a lock and an election can share a name.
 */
export async function kindsInUse(conclave: Conclave, place: NameOrPath): Promise<readonly KindInUse[]> {
  const all = await Promise.all(allKinds.map((kind) => inspectKind(conclave, kind, place)));
  return all.filter(isInUse);
}

export function isInUse({ holders, waiters }: Inspection): boolean {
  return holders.length + waiters.length > 0;
}
