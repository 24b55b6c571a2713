import { describe, expect } from 'vitest';
import { ClosedError, HoldLostError } from '../../src/base/errors.js';
import { Cast } from './participants.js';
import { itEach, type Row } from './row.js';
import { rows } from './rows.js';
import { type Backend, Scene } from './fixture.js';

type Interruption = 'close' | 'abort';
const reason = new Error('aborted by the test');

export function interruptionContract(backend: Backend): void {
  describe.each<Interruption>(['close', 'abort'])(
    '%s at any step settles the call and blocks no other client',
    (how) => {
      itEach(
        rows.filter(({ abort }) => how === 'close' || !abort),
        async (row) => {
          const at = (step: number): Promise<number> =>
            Scene.run(backend, `${how} at step ${step}`, (scene) => interrupt(scene, row, { how, step }));
          const steps = await at(Infinity);
          expect(steps).toBeGreaterThan(0);
          await Promise.all(Array.from({ length: steps }, (_, index) => at(index + 1)));
        },
      );
    },
  );
}

/**
 * Interrupts a participant that arrives second, so that its steps include waiting as well as working.
 *
 * @returns the number of steps that the participant took
 */
async function interrupt(
  scene: Scene,
  row: Row,
  { how, step }: { how: Interruption; step: number },
): Promise<number> {
  const cast = new Cast(scene, row, 2);
  const [other, client] = [scene.client(), scene.client()];
  const first = cast.start(other);
  await scene.settle(() => first.hasWorked);
  let steps = 0;
  let closing: Promise<void> | undefined;
  client.tap.onStep = () => {
    if (++steps !== step) return;
    if (how === 'close') closing = client.conclave.close();
    else subject.controller.abort(reason);
  };
  const subject = cast.start(client);
  await scene.settle(() => !subject.isPending);
  cast.finishWork();

  await scene.until('the interrupted call', Promise.all([subject.settled, closing]));
  client.tap.onStep = undefined;
  if (subject.error !== undefined && how === 'abort') expect(subject.error).toBe(reason);
  // `close` releases a hold that has no callback, and calls on a released hold reject with HoldLostError.
  const usedReleasedHold = subject.hasWorked && subject.error instanceof HoldLostError;
  if (subject.error !== undefined && how === 'close' && !usedReleasedHold)
    expect(subject.error).toBeInstanceOf(ClosedError);

  await scene.settle(() => !first.isPending);
  if (row.isAllOrNone && !subject.hasWorked) expect(first.hasWorked, 'the other party passed').toBe(false);
  const substitutes = first.isPending && !subject.hasWorked ? [cast.start(other)] : [];
  await cast.succeed('the other participant', [first, ...substitutes]);
  await cast.proceed(other);
  await scene.eventually(async () => {
    expect((await scene.primitiveKeys()).filter((key) => !row.remains?.test(key)).join(), 'keys left').toBe(
      '',
    );
  });
  return steps;
}
