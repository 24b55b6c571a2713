import { whenAborted } from '../../src/base/cancellation.js';
import type { Hold } from '../../src/core/hold/hold.js';
import type { Row, Turn } from './row.js';
import type { Client, Fixture } from './fixture.js';

/** One run of a row's `use`. */
export interface Participant {
  readonly controller: AbortController;
  /** Resolves when `use` settles, and never rejects. */
  readonly settled: Promise<void>;
  isPending: boolean;
  hasWorked: boolean;
  /** The hold under which the participant is working. */
  hold?: Hold | undefined;
  error?: unknown;
}

/** The participants of one fixture. Their work lasts until `finishWork`. */
export class Participants {
  readonly #fixture: Fixture;
  readonly #row: Row;
  readonly #parties: number;
  readonly #finished = new AbortController();
  #started = 0;

  constructor(fixture: Fixture, row: Row, parties: number) {
    this.#fixture = fixture;
    this.#row = row;
    this.#parties = parties;
  }

  /** Starts a participant with a new object, by default on a new client. */
  start({ conclave }: Client = this.#fixture.client()): Participant {
    return this.run((turn) => this.#row.use(this.#row.create(conclave, this.#parties), turn));
  }

  run(use: (turn: Turn) => Promise<unknown>): Participant {
    const controller = new AbortController();
    const work = async (hold?: Hold): Promise<void> => {
      Object.assign(participant, { hasWorked: true, hold });
      await aborted(AbortSignal.any([this.#finished.signal, ...(hold ? [hold.signal] : [])]));
      participant.hold = undefined;
    };
    const turn = { id: this.#started++, signal: controller.signal, work };
    const settled = Promise.resolve(turn)
      .then(use)
      .then(
        () => void Object.assign(participant, { isPending: false }),
        (error: unknown) => void Object.assign(participant, { isPending: false, error }),
      );
    const participant: Participant = { controller, settled, isPending: true, hasWorked: false };
    return participant;
  }

  finishWork(): void {
    this.#finished.abort();
  }

  /** Waits for the participants, and throws the first error among them. */
  async succeed(description: string, participants: readonly Participant[]): Promise<void> {
    await this.#fixture.until(description, Promise.all(participants.map(({ settled }) => settled)));
    const cause = participants.find(({ error }) => error !== undefined)?.error;
    if (cause instanceof Error) throw new Error(`${description} failed with ${String(cause)}`, { cause });
  }

  /** Checks that the primitive still works for a full set of new participants on this client. */
  async proceed(client: Client): Promise<void> {
    this.finishWork();
    await this.succeed(
      'the next use',
      Array.from({ length: this.#parties }, () => this.start(client)),
    );
  }
}

export function aborted(signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => void whenAborted(signal, resolve));
}
