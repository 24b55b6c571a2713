import { Participants } from './participants.js';
import type { Row } from './row.js';
import { type Backend, Fixture } from './fixture.js';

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
  return Fixture.run(backend, JSON.stringify(load), async (fixture) => {
    const group = new Participants(fixture, row, parties);
    const { conclave, tap } = fixture.client();
    const kept = row.create(conclave, parties);
    const primitive = (): unknown => (object === 'kept' ? kept : row.create(conclave, parties));
    for (let round = 0; round < rounds; round++) {
      const participants = Array.from({ length: parties }, () =>
        group.run((turn) => (row.call ?? row.use)(primitive(), turn)),
      );
      if (parties > 1) await fixture.settle();
      group.finishWork();
      await group.succeed('a participant', participants);
    }
    return { requests: tap.requests, bytes: tap.bytes };
  });
}
