import { Cast } from './participants.js';
import type { Row } from './row.js';
import { type Backend, Scene } from './fixture.js';

export interface Load {
  /** The number of concurrent participants, all on one client. */
  readonly parties: number;
  /** How many times they run, one set after the other. @default 1 */
  readonly rounds?: number;
  readonly object: 'kept' | 'new';
}

export interface Traffic {
  readonly requests: number;
  readonly bytes: number;
}

/** Counts the traffic of a row's `call`. All participants arrive before the first one finishes its work. */
export function trafficOf(backend: Backend, row: Row, load: Load): Promise<Traffic> {
  const { parties, rounds = 1, object } = load;
  return Scene.run(backend, JSON.stringify(load), async (scene) => {
    const cast = new Cast(scene, row, parties);
    const { conclave, tap } = scene.client();
    const kept = row.create(conclave, parties);
    const primitive = (): unknown => (object === 'kept' ? kept : row.create(conclave, parties));
    for (let round = 0; round < rounds; round++) {
      const participants = Array.from({ length: parties }, () =>
        cast.run((turn) => (row.call ?? row.use)(primitive(), turn)),
      );
      if (parties > 1) await scene.settle();
      cast.finishWork();
      await cast.succeed('a participant', participants);
    }
    return { requests: tap.requests, bytes: tap.bytes };
  });
}
