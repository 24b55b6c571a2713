// Records what requests make etcd visit. etcd applies no write while it visits one range, nor during a transaction that
// writes, so those two counts are the stalls that other clients notice.
import { toText } from '../../src/base/bytes.js';
import type { Compare, Op } from '../../src/store/model/operations.js';
import type { World } from '../../src/testing/index.js';

/** A range that was read, compared or deleted. `keys` includes deleted keys that are not compacted yet. */
export interface Visit {
  readonly kind: 'get' | 'remove' | 'compare';
  readonly from: string;
  /** Undefined for a single key. */
  readonly to: string | undefined;
  readonly keys: number;
}

export interface VisitingRequest {
  /** The same object as in `world.calls`. */
  readonly request: Op;
  /** Whether any branch has a put or a deletion. */
  readonly isWrite: boolean;
  readonly visits: readonly Visit[];
  /** The sum of `visits`. */
  readonly keys: number;
}

/** Returns the key-value requests that the engine executes until `work` settles. Calls must not overlap. */
export async function visitsDuring(
  { engine }: World,
  work: () => Promise<unknown>,
): Promise<readonly VisitingRequest[]> {
  const requests: VisitingRequest[] = [];
  const execute = engine.execute.bind(engine);
  engine.execute = (method, request) => {
    if (!['get', 'put', 'remove', 'txn'].includes(method)) return execute(method, request);
    const parts = partsOf(request as Op);
    const kinds = new Map(
      parts.flatMap((part) =>
        'range' in part ? [[part.range, 'target' in part ? 'compare' : part.kind] as const] : [],
      ),
    );
    const visits: Visit[] = [];
    engine.onVisit((range, keys) => {
      const kind = kinds.get(range);
      if (kind) visits.push({ kind, from: toText(range.key), to: range.end && toText(range.end), keys });
    });
    try {
      return execute(method, request);
    } finally {
      engine.onVisit(undefined);
      const isWrite = parts.some((part) => 'kind' in part && (part.kind === 'put' || part.kind === 'remove'));
      const keys = visits.reduce((sum, visit) => sum + visit.keys, 0);
      requests.push({ request: request as Op, isWrite, visits, keys });
    }
  };
  try {
    await work();
  } finally {
    engine.execute = execute;
  }
  return requests;
}

/** Returns the visit with the most keys. */
export function largestVisit(requests: readonly VisitingRequest[]): Visit {
  const none: Visit = { kind: 'get', from: '', to: undefined, keys: 0 };
  return requests.flatMap(({ visits }) => visits).reduce((a, b) => (b.keys > a.keys ? b : a), none);
}

function partsOf(op: Op): readonly (Op | Compare)[] {
  return op.kind === 'txn' ? [...op.if, ...[...op.then, ...op.else].flatMap(partsOf)] : [op];
}
