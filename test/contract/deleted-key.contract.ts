import { describe, expect } from 'vitest';
import { ConclaveError } from '../../src/base/errors.js';
import { isFormat2 } from '../support/queue-format.js';
import { aborted, Participants, type Participant } from './participants.js';
import { itEach, type Row } from './row.js';
import { rows } from './rows.js';
import { type Backend, Fixture } from './fixture.js';

interface Deletion {
  /** How many of the two participants have started when the key is deleted. */
  readonly present: number;
  /** The position of the key among those that exist then. */
  readonly index: number;
}

export function deletedKeyContract(backend: Backend): void {
  describe('deleting any key leads to recovery or to an error, never to a hang', () => {
    itEach(rows, async (row) => {
      for (const present of [1, 2]) {
        const at = (index: number): Promise<number> =>
          Fixture.run(backend, `key ${index} with ${present} present`, (fixture) =>
            deleteKey(fixture, row, { present, index }),
          );
        const keys = await at(0);
        await Promise.all(Array.from({ length: keys - 1 }, (_, index) => at(index + 1)));
      }
    });
  });
}

/** @returns the number of keys to choose from */
async function deleteKey(fixture: Fixture, row: Row, { present, index }: Deletion): Promise<number> {
  const group = new Participants(fixture, row, 2);
  const participants: Participant[] = [];
  while (participants.length < present) {
    participants.push(group.start());
    await fixture.settle();
  }
  const keys = await fixture.keys();
  const key = keys[index % keys.length]!;
  await fixture.delete(key);
  await fixture.settle();
  // In format 2, a guard also compares the job's body, whose deletion only a guarded write detects.
  if (!isFormat2() || !key.includes('/job/')) await expectLossesReported(fixture, participants, key);

  if (present === 1) participants.push(group.start());
  await fixture.settle(); // otherwise a substitute could take the place of the second participant
  group.finishWork();
  const substitutes = row.input?.test(key) ? [group.start()] : [];
  substitutes[0]?.controller.abort(); // it replaces the deleted input, and must not consume any
  // As in an application, a participant that received an error is restarted while others depend on it.
  const replaceIfFailed = async (participant: Participant): Promise<void> => {
    await participant.settled;
    if (participant.error === undefined) return;
    expect(participant.error).toBeInstanceOf(ConclaveError);
    if (participants.some(({ isPending }) => isPending)) substitutes.push(group.start());
  };
  await fixture.until(`a participant without ${key}`, Promise.all(participants.map(replaceIfFailed)));
  for (const { controller } of substitutes) controller.abort();
  await fixture.until('a substitute', Promise.all(substitutes.map(({ settled }) => settled)));
  await group.proceed(fixture.client());
  return keys.length;
}

/** Checks that a hold whose guard fails has its signal aborted, without the holder doing anything. */
async function expectLossesReported(
  fixture: Fixture,
  participants: readonly Participant[],
  key: string,
): Promise<void> {
  for (const { hold } of participants) {
    if (!hold?.isHeld()) continue;
    const { succeeded } = await fixture.operator.store.txn({ if: hold.guard() });
    if (!succeeded) await fixture.until(`the holder of ${key}`, aborted(hold.signal));
  }
}
