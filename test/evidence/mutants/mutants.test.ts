import { expect, it } from 'vitest';
import { rules } from '../history/rules.js';
import { simulatedWorkloadNamed } from '../simulation/workloads.js';
import { mutants } from './mutants.js';

it('a mutant has a unique name, and a workload and a rule that exist', () => {
  expect(new Set(mutants.map(({ name }) => name)).size).toBe(mutants.length);
  for (const { name, simulation } of mutants.filter((each) => 'simulation' in each)) {
    expect(simulatedWorkloadNamed(simulation.workload).name).toBe(simulation.workload);
    expect(Object.keys(rules), name).toContain(simulation.rule.split(' ')[0]);
  }
});
