import type { Mutant, Simulation } from './mutant.js';

function limited(rule: string): Simulation {
  return { workload: 'limited-queue', size: 'micro', rule, maxSeeds: 1_000 };
}

const progress: Simulation = {
  workload: 'progress-limits',
  size: 'micro',
  rule: 'progress',
  maxSeeds: 1_000,
};

/** Each rule of the checkers of limits has a mutant here. */
export const simulatedLimitMutants: readonly Mutant[] = [
  {
    name: 'simulated limits: a claim ignores the pause of its group',
    file: 'src/queue/worker/admissions.ts',
    find: "compare.createRevision(layout.pauseOf(group), '=', 0n),",
    replace: '',
    simulation: limited('pause'),
  },
  {
    name: "simulated limits: a worker accepts a producer's concurrency",
    file: 'src/queue/worker/admissions.ts',
    find: '(admission?.slots ?? slot + 1) > concurrency',
    replace: 'false',
    simulation: limited('concurrency'),
  },
  {
    name: 'simulated limits: jobs without a permit do not count against a new concurrency',
    file: 'src/queue/limits/queue-limits.ts',
    find: 'this.concurrency(maxRunning) - this.#unpermitted',
    replace: 'this.concurrency(maxRunning)',
    simulation: limited('concurrency'),
  },
  {
    name: 'simulated limits: workers ignore the stored rate of the queue',
    file: 'src/queue/worker/start-token.ts',
    find: 'QueueLimits.of(this.#context).tokens ??',
    replace: '',
    simulation: limited('rate'),
  },
  {
    name: "simulated limits: the keeper dates every start by its writer's clock",
    file: 'src/queue/limits/revision-clock.ts',
    find: 'if (first && revision <= first.revision) return first.at - Math.max(0, first.wallAt - writtenAt);',
    replace: 'if (first) return first.at - (first.wallAt - writtenAt);',
    simulation: limited('rate'),
  },
  {
    name: 'simulated limits: a pause replaces a longer one',
    file: 'src/queue/limits/pause.ts',
    find: 'else: [write]',
    replace: 'then: [write], else: [write]',
    simulation: limited('pause'),
  },
  {
    name: 'simulated limits: a pause ends early',
    file: 'src/queue/maintenance/keep-limits.ts',
    find: 'Math.min(byWriter, byKeeper)',
    replace: 'Math.min(byWriter, byKeeper) - 50',
    simulation: limited('pause'),
  },
  {
    name: 'simulated limits: a postponement stores no pause',
    file: 'src/queue/worker/settle.ts',
    find: '(inputs.pause ?? [])',
    replace: '[]',
    simulation: limited('pause'),
  },
  {
    name: 'simulated limits: a job that yields its slot goes to the back',
    file: 'src/queue/model/enter.ts',
    find: 'floor ?? position.revision - 1n',
    replace: 'position.revision',
    simulation: limited('yield'),
  },
  {
    name: 'simulated limits: an empty log of starts stays',
    file: 'src/queue/limits/group-state.ts',
    find: 'entries.length + reserved.size === 0',
    replace: 'false',
    simulation: limited('leftover'),
  },
  {
    name: 'simulated limits: the tokens of a group return late',
    file: 'src/queue/maintenance/keep-limits.ts',
    find: 'Math.min(...expiries)',
    replace: 'Math.min(...expiries) + 300',
    simulation: progress,
  },
  {
    name: 'simulated limits: only its lease ends a pause',
    file: 'src/queue/maintenance/keep-limits.ts',
    find: 'if (!pause) return Infinity;',
    replace: 'return Infinity;',
    simulation: progress,
  },
  {
    name: 'simulated limits: the keeper misses a slot that is freed while it returns a token',
    file: 'src/queue/maintenance/fill-group.ts',
    find: 'returnsTokens(group) && freeTokens(group) > batch.length',
    replace: 'false',
    test: 'token-races-slot',
  },
  {
    name: 'simulated limits: limits are disabled while a group exceeds its default',
    file: 'src/queue/maintenance/keep-limits.ts',
    find: 'await this.#hasExtraSlots()',
    replace: 'false',
    test: 'limits-outlast-slots',
  },
];
