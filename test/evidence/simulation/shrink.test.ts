import { expect, it } from 'vitest';
import { draw, full } from './plan.js';
import { shrink } from './shrink.js';

const plan = draw({ workload: 'mutex', clients: 2, seed: 7, size: full });

it('keeps exactly the faults that the failure needs', async () => {
  const { faults } = plan;
  const required = [faults[1]!, faults.at(-2)!, faults[5]!];
  let tried = 0;
  const fails = async (each: typeof plan): Promise<boolean> => {
    tried++;
    return required.every((fault) => each.faults.includes(fault));
  };
  const small = await shrink(plan, fails);
  expect(small.faults).toEqual(faults.filter((fault) => required.includes(fault)));
  expect(tried).toBeLessThan(faults.length * 6);
});

it('removes all faults if the plan fails without them', async () => {
  expect((await shrink(plan, async () => true)).faults).toEqual([]);
});
