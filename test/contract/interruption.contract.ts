import { describe, expect } from 'vitest';
import { ClosedError, HoldLostError } from '../../src/base/errors.js';
import { Participants } from './participants.js';
import { itEach, type Row } from './row.js';
import { rows } from './rows.js';
import { type Backend, Fixture } from './fixture.js';

type Interruption = 'close' | 'abort';
const reason = new Error('aborted by the test');

export function interruptionContract(backend: Backend): void {
  describe.each<Interruption>(['close', 'abort'])(
    '%s at any step settles the call and blocks no other client',
    (interruption) => {
      itEach(
        rows.filter(({ abort }) => interruption === 'close' || !abort),
        async (row) => {
          const at = (step: number): Promise<number> =>
            Fixture.run(backend, `${interruption} at step ${step}`, (fixture) =>
              interrupt(fixture, row, { interruption, step }),
            );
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
  fixture: Fixture,
  row: Row,
  { interruption, step }: { interruption: Interruption; step: number },
): Promise<number> {
  const participants = new Participants(fixture, row, 2);
  const [other, client] = [fixture.client(), fixture.client()];
  const first = participants.start(other);
  await fixture.settle(() => first.hasWorked);
  let steps = 0;
  let closing: Promise<void> | undefined;
  client.tap.onStep = () => {
    if (++steps !== step) return;
    if (interruption === 'close') closing = client.conclave.close();
    else subject.controller.abort(reason);
  };
  const subject = participants.start(client);
  await fixture.settle(() => !subject.isPending);
  participants.finishWork();

  await fixture.until('the interrupted call', Promise.all([subject.settled, closing]));
  client.tap.onStep = undefined;
  if (subject.error !== undefined && interruption === 'abort') expect(subject.error).toBe(reason);
  // `close` releases a hold that has no callback, and calls on a released hold reject with HoldLostError.
  const usedReleasedHold = subject.hasWorked && subject.error instanceof HoldLostError;
  if (subject.error !== undefined && interruption === 'close' && !usedReleasedHold)
    expect(subject.error).toBeInstanceOf(ClosedError);

  await fixture.settle(() => !first.isPending);
  if (row.isAllOrNone && !subject.hasWorked) expect(first.hasWorked, 'the other party passed').toBe(false);
  const substitutes = first.isPending && !subject.hasWorked ? [participants.start(other)] : [];
  await participants.succeed('the other participant', [first, ...substitutes]);
  await participants.proceed(other);
  await fixture.eventually(async () => {
    expect(
      (await fixture.primitiveKeys()).filter((key) => !row.persistentKeys?.test(key)).join(),
      'keys left',
    ).toBe('');
  });
  return steps;
}
