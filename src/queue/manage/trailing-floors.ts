/*
 * Workers move a floor as they claim its jobs. Jobs that are removed in another way would leave their deleted keys
 * above the floor, where every later claim makes etcd visit them.
 */
import { weakMemo } from '../../base/collections.js';
import type { ClientContext } from '../../core/context/client-context.js';
import { compare, put } from '../../store/model/operations.js';
import type { Move } from '../model/batch.js';
import type { QueueContext } from '../model/context.js';
import { firstLaneOf } from '../model/floors.js';
import { ifReadable } from '../model/if-readable.js';
import { floorIn, hex16, pinOf, revisionIn } from '../model/lane.js';
import type { WaitingLocation } from '../model/location.js';
import { Search } from '../model/search.js';

/** About as often as claims move a floor. It is prime, so that alternating queues all get their turn. */
const cancelsPerMove = 127;
const cancelsOf = weakMemo<ClientContext, { count: number }>(() => ({ count: 0 }));

/** Occasionally moves the floors of a canceled job's queue or group, in the background. */
export function afterCancel({ client, layout }: QueueContext, { state, routing }: WaitingLocation): void {
  if (state !== 'ready' && state !== 'grouped') return;
  const cancels = cancelsOf(client);
  cancels.count++;
  if (cancels.count % cancelsPerMove !== 0) return;
  const lanes = state === 'ready' ? layout.ready : layout.group(routing.group ?? '');
  const search = new Search(client.store, lanes);
  const moving = search.first(1, client.closing).then(() => search.moveFloors());
  void client.track(moving.catch(() => {}));
}

/** Lets a floor follow the commits that remove the jobs of its lane in order. */
export class TrailingFloor {
  readonly #context: QueueContext;
  /** The lane of the latest commit, and where its floor is if all moves have succeeded. */
  #latest: { readonly prefix: string; readonly floor?: bigint } | undefined;

  constructor(context: QueueContext) {
    this.#context = context;
  }

  /**
   * Returns the move of the floor up to the first job of the next commit. If an earlier job has remained, this move
   * and all later ones of the lane fail, the later ones without visiting a job. Costs one read per lane that needs
   * more than one commit.
   */
  async moveUpTo(job: WaitingLocation): Promise<Move | undefined> {
    const { client, layout } = this.#context;
    if (job.state !== 'ready' && job.state !== 'grouped') return undefined;
    const lane =
      job.state === 'ready' ? layout.ready.lane(job.routing.priority) : firstLaneOf(layout, job.routing);
    const head = ifReadable(() => revisionIn(lane, job.key));
    if (head === undefined || !job.key.startsWith(lane.prefix)) return undefined;
    if (this.#latest?.prefix !== lane.prefix) {
      this.#latest = { prefix: lane.prefix };
      return undefined;
    }
    const stored =
      this.#latest.floor === undefined ? (await client.store.get(lane.floorKey)).kvs[0] : undefined;
    const from = this.#latest.floor ?? (stored && ifReadable(() => floorIn(stored))) ?? head;
    const to = head - 2n; // leaves room for a job that is returned to the queue
    this.#latest = { prefix: lane.prefix, floor: to > from ? to : from };
    if (to <= from) return undefined;
    return {
      if: [
        compare.modRevision(job.key, '=', job.modRevision), // a restored etcd may not have reached `head`
        compare.value(lane.floorKey, '=', hex16(from)),
        compare.createRevision(pinOf(lane.floorKey), '=', 0n),
        lane.isEmpty(from, head),
      ],
      then: [put(lane.floorKey, hex16(to))],
    };
  }
}
