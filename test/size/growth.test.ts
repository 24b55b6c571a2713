import { createRequire } from 'node:module';
import { expect, it } from 'vitest';
import { isFullSize } from '../support/full-size.js';
import { isFormat2 } from '../support/queue-format.js';

interface Phase {
  readonly steps: number;
  readonly maxTurnSteps: number;
  readonly busiest: string;
  readonly busiestInTurn: string;
}

const load = createRequire(import.meta.url);
const { scenarioNames } = load('../../bench/size/scenario.js') as { scenarioNames: string[] };
const { countSteps } = (await import(load.resolve('../../bench/size/counted.js'))) as {
  countSteps: (name: string, size: number) => Promise<Record<string, Phase>>;
};

// Full pages of several readers can arrive in one turn, which takes more than 1,000 items.
const fullSizes = [3_000, 10_000] as const;
const sizes = isFullSize ? fullSizes : ([1_000, 3_000] as const);
/** `edits` is slow per job, and its pages and batches are short. */
const editSizes = isFullSize ? sizes : ([200, 600] as const);
/**
 * A turn of up to this many steps may grow with the size, as one that copies a list does. `enqueueAll` needs five per
 * job to copy and check its values before the caller can change them.
 */
const shortTurnSteps = 55_000;

it.each(scenarioNames)(
  '%s: the total work is linear, and the work per event loop turn is bounded',
  async (name) => {
    const fillsWindow = name === 'flows' && isFormat2(); // the window of a mirror grows up to 2,000 lists
    const [smallSize, largeSize] = name === 'edits' ? editSizes : fillsWindow ? fullSizes : sizes;
    const small = await countSteps(name, smallSize);
    const large = await countSteps(name, largeSize);

    expect(Object.keys(large)).not.toEqual([]);
    for (const [phase, { steps, maxTurnSteps, busiest, busiestInTurn }] of Object.entries(large)) {
      const before = small[phase]!;
      expect.soft(steps / largeSize, `${phase}: ${busiest}`).toBeLessThan((1.25 * before.steps) / smallSize);
      expect
        .soft(maxTurnSteps, `${phase}: ${busiestInTurn}`)
        .toBeLessThan(Math.max(shortTurnSteps, 1.5 * before.maxTurnSteps));
    }
  },
);
