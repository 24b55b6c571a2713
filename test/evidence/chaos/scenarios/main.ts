// node scripts/evidence.js chaos/scenarios [--suite standard|long] [--full] [--only 9,10] [--seed 7]
import { argumentsOf, numberOf, oneOf, orUsage } from '../../../project/arguments.js';
import { scenarios } from './list.js';
import { runScenarios, type ScenariosOptions } from './run-scenarios.js';

const { values } = argumentsOf({
  options: {
    suite: { type: 'string', default: 'standard' },
    full: { type: 'boolean', default: false },
    only: { type: 'string' },
    seed: { type: 'string' },
  },
});

const options = orUsage((): ScenariosOptions => {
  const suite = oneOf('suite', values.suite, ['standard', 'long']);
  const known = scenarios.filter((each) => each.suite === suite).map(({ number }) => String(number));
  const only = values.only?.split(',').map((number) => Number(oneOf('only', number, known)));
  const seed = values.seed === undefined ? undefined : numberOf('seed', values.seed, { isInteger: true });
  return {
    suite,
    size: values.full ? 'full' : 'tenth',
    ...(only && { only }),
    ...(seed !== undefined && { seed }),
  };
});
const results = await runScenarios(options);
// Exit explicitly, so that a hung scenario cannot keep the process alive.
process.exit(results.some(({ passed }) => !passed) ? 1 : 0);
