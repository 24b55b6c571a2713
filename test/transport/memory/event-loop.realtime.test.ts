import { expect, it } from 'vitest';
import { connect } from '../../../src/index.js';

const computing = (ms: number): void => {
  const end = performance.now() + ms;
  while (performance.now() < end);
};

/** Counts how often a timer fires while `work` runs. */
async function ticksDuring(work: () => Promise<unknown>): Promise<number> {
  let ticks = 0;
  const clock = setInterval(() => ticks++, 1);
  await work();
  clearInterval(clock);
  return ticks;
}

it('a loop of locks or reads does not starve timers', async () => {
  await using conclave = await connect('memory:');
  const locking = async (): Promise<void> => {
    for (let row = 0; row < 20; row++) await conclave.mutex('import').run(() => computing(10));
  };
  const reading = async (): Promise<void> => {
    for (let row = 0; row < 20; row++) await conclave.store.get('row').then(() => computing(10));
  };
  expect(await ticksDuring(locking)).toBeGreaterThan(5);
  expect(await ticksDuring(reading)).toBeGreaterThan(5);
});

it('a loop of tryAcquire calls that fail locally does not starve timers', async () => {
  await using conclave = await connect('memory:');
  const mutex = conclave.mutex('m');
  const hold = await mutex.acquire();
  let isReleased = false;
  setTimeout(() => void hold.release().then(() => (isReleased = true)), 20);

  for (let i = 0; i < 1_000 && !(await mutex.tryAcquire()); i++) computing(1);

  expect(isReleased).toBe(true);
});

it('a loop of reentrant acquisitions does not starve timers', async () => {
  await using conclave = await connect('memory:');
  const mutex = conclave.mutex('m', { reentrant: true });
  const ticksInside = await mutex.run(async () => {
    let ticks = 0;
    const clock = setInterval(() => ticks++, 1);
    for (let i = 0; i < 1_000 && ticks < 3; i++) {
      await (await mutex.acquire()).release();
      computing(1);
    }
    clearInterval(clock);
    return ticks;
  });
  expect(ticksInside).toBeGreaterThanOrEqual(3);
});
