import type { Candidate, Conclave, LineKind, Place, TicketInfo } from '../../index.js';
import type { ValueOption } from '../args/option.js';
import { oneOf } from '../args/option-values.js';

/** Who holds, and who waits. */
export interface Inspection {
  /** Not of an election. */
  readonly revision?: bigint;
  /** Semaphore: null if none is set yet. */
  readonly limit?: number | null;
  /** Semaphore: permits taken. */
  readonly used?: number;
  /** Semaphore: more are taken than there are, since it was made smaller. */
  readonly isOverLimit?: boolean;
  readonly holders: readonly (TicketInfo | Candidate)[];
  /** In the order in which they will get it. */
  readonly waiters: readonly (TicketInfo | Candidate)[];
}

const inspections: Readonly<Record<LineKind, (conclave: Conclave, place: Place) => Promise<Inspection>>> = {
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

/** Of what can be held. */
export const allKinds: readonly LineKind[] = Object.keys(inspections) as LineKind[];

/** As the command is called: `rwlock` is `rwLock` in the library. */
export function wordFor(kind: LineKind): string {
  return kind.toLowerCase();
}

/** @param omitted which kinds a command is about without the option */
export function kindOption(omitted: string): ValueOption<LineKind> {
  return {
    value: 'KIND',
    description: `${allKinds.map(wordFor).join(', ')}; by default ${omitted}`,
    parse: oneOf(allKinds),
  };
}

export interface KindInUse extends Inspection {
  readonly kind: LineKind;
}

export async function inspectKind(conclave: Conclave, kind: LineKind, place: Place): Promise<KindInUse> {
  return { kind, ...(await inspections[kind](conclave, place)) };
}

/** The same name may stand for a lock and an election, for example. */
export async function kindsInUse(conclave: Conclave, place: Place): Promise<readonly KindInUse[]> {
  const all = await Promise.all(allKinds.map((kind) => inspectKind(conclave, kind, place)));
  return all.filter(isInUse);
}

export function isInUse({ holders, waiters }: Inspection): boolean {
  return holders.length + waiters.length > 0;
}
