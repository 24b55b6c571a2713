import { describe, expect } from 'vitest';
import { ConclaveError } from '../../src/base/errors.js';
import { aborted, Cast, type Participant } from './participants.js';
import { itEach, type Row } from './row.js';
import { rows } from './rows.js';
import { type Backend, Scene } from './fixture.js';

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
          Scene.run(backend, `key ${index} with ${present} present`, (scene) =>
            deleteKey(scene, row, { present, index }),
          );
        const keys = await at(0);
        await Promise.all(Array.from({ length: keys - 1 }, (_, index) => at(index + 1)));
      }
    });
  });
}

/** @returns the number of keys to choose from */
async function deleteKey(scene: Scene, row: Row, { present, index }: Deletion): Promise<number> {
  const cast = new Cast(scene, row, 2);
  const participants: Participant[] = [];
  while (participants.length < present) {
    participants.push(cast.start());
    await scene.settle();
  }
  const keys = await scene.keys();
  const key = keys[index % keys.length]!;
  await scene.delete(key);
  await scene.settle();
  await expectLossesReported(scene, participants, key);

  if (present === 1) participants.push(cast.start());
  await scene.settle(); // otherwise a substitute could take the place of the second participant
  cast.finishWork();
  const substitutes = row.input?.test(key) ? [cast.start()] : [];
  substitutes[0]?.controller.abort(); // it replaces the deleted input, and must not consume any
  // As in an application, a participant that received an error is restarted while others depend on it.
  const replaceIfFailed = async (participant: Participant): Promise<void> => {
    await participant.settled;
    if (participant.error === undefined) return;
    expect(participant.error).toBeInstanceOf(ConclaveError);
    if (participants.some(({ isPending }) => isPending)) substitutes.push(cast.start());
  };
  await scene.until(`a participant without ${key}`, Promise.all(participants.map(replaceIfFailed)));
  for (const { controller } of substitutes) controller.abort();
  await scene.until('a substitute', Promise.all(substitutes.map(({ settled }) => settled)));
  await cast.proceed(scene.client());
  return keys.length;
}

/** Checks that a hold whose guard fails has its signal aborted, without the holder doing anything. */
async function expectLossesReported(
  scene: Scene,
  participants: readonly Participant[],
  key: string,
): Promise<void> {
  for (const { hold } of participants) {
    if (!hold?.isHeld()) continue;
    const { succeeded } = await scene.operator.store.txn({ if: hold.guard() });
    if (!succeeded) await scene.until(`the holder of ${key}`, aborted(hold.signal));
  }
}
