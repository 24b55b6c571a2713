import type { Mutant } from './mutant.js';

export const nestjsMutants: readonly Mutant[] = [
  {
    name: 'nestjs: a drain aborts its handlers immediately',
    file: 'src/integrations/nestjs/supervisor.ts',
    find: ', ...(drain && { drain })',
    replace: '',
    test: 'nest-drain',
  },
  {
    name: 'nestjs: a locked method is not aborted at the drain timeout',
    file: 'src/integrations/nestjs/supervisor.ts',
    find: 'for (const hold of this.#holds) hold.interrupt(reason);',
    replace: '',
    test: 'nest-drain-timeout',
  },
  {
    name: 'nestjs: a provider is destroyed before its own job is aborted',
    file: 'src/integrations/nestjs/supervisor.ts',
    find: 'client.endDrain(reason);',
    replace: '',
    test: 'nest-own-worker',
  },
  {
    name: 'nestjs: steady traffic makes a drain abort calls that have just started',
    file: 'src/integrations/nestjs/supervisor.ts',
    find: 'atStart.flatMap(',
    replace: '[...this.#running.keys()].flatMap(',
    test: 'nest-steady-traffic',
  },
];
