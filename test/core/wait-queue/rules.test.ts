import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { withinRate } from '../../../src/core/rate-tokens/counted-tokens.js';
import { ConflictError, type KeyValue } from '../../../src/index.js';
import { readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { oldestWithSameCount } from '../../../src/shared-state/membership/planner.js';
import { root } from '../../project/program.js';
import {
  amongTheFirst,
  divide,
  dividePermits,
  isAdmitted,
  limitBefore,
  noOlderTicket,
  readersShare,
  type Rule,
  type RuleBySettings,
  weightOf,
  withinLimit,
} from '../../../src/core/wait-queue/rules.js';
import { encodeTicket, readContent, type TicketFields } from '../../../src/core/wait-queue/ticket-value.js';
import { asManyAsFit, type ModelRule, oneAtATime, readersTogether } from './rule-models.js';

const holder = { name: 'h', host: 'h', pid: 1, ns: 'conclave' };

const demands: fc.Arbitrary<TicketFields | string> = fc.oneof(
  {
    weight: 5,
    arbitrary: fc.record({ mode: fc.constantFrom('read', 'write'), weight: fc.integer({ min: 1, max: 4 }) }),
  },
  { weight: 1, arbitrary: fc.constantFrom('', 'of another program', '[]', '{"v":1,"mode":"rw","weight":0}') },
);

/** Generates tickets oldest first, as in the state of a wait queue. */
const tickets: fc.Arbitrary<readonly KeyValue[]> = fc
  .array(demands, { maxLength: 8 })
  .map((all) =>
    all.map((demand, i) => ticket(i, typeof demand === 'string' ? demand : encodeTicket(holder, 0, demand))),
  );

const limits: fc.Arbitrary<readonly KeyValue[]> = fc
  .integer({ min: 1, max: 8 })
  .map((limit) => [kv('conclave/semaphore/s/limit', String(limit), 1n)]);

const twoAtATime: ModelRule = {
  mayPass: ({ tickets: all }, mine) => all.slice(0, 2).some(({ key }) => key === mine.key),
  mayHoldTogether: (holders) => holders.length <= 2,
};

/**
 * A ticket that requests more than four permits has a limit of its own, so it is admitted when it is first.
 */
const upToFour: ModelRule = {
  mayPass: (waitQueue, mine) =>
    waitQueue.tickets[0]?.key === mine.key || asManyAsFit.mayPass({ ...waitQueue, limit: 4 }, mine),
  mayHoldTogether: (holders) => holders.length <= 1 || asManyAsFit.mayHoldTogether(holders, 4),
};

/**
 * The settings that can be stored next to the tickets. A rule that reads settings is tested with each of
 * them.
 */
type Settings = fc.Arbitrary<readonly KeyValue[]>;

/** Every rule in the library, with the model that it must match. */
const rules: readonly (
  | readonly [name: string, rule: Rule, model: ModelRule]
  | readonly [name: string, rule: RuleBySettings, model: ModelRule, settings: Settings]
)[] = [
  ['noOlderTicket', noOlderTicket, oneAtATime],
  ['readersShare', readersShare, readersTogether],
  ['withinLimit', withinLimit, asManyAsFit, limits],
  ['amongTheFirst', amongTheFirst(2), twoAtATime],
  ['withinRate', withinRate({ max: 4, perMs: 1_000 }), upToFour],
  ['oldestWithSameCount', oldestWithSameCount({ shards: 8, title: 'shards' }), oneAtATime],
];

it('every rule in src is in the list above', () => {
  const src = join(root, 'src');
  const declared = readdirSync(src, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts'))
    .flatMap((path) => [...readFileSync(join(src, path), 'utf8').matchAll(declaresRule)])
    .map(([, constant, factory]) => constant ?? factory);
  expect(declared.sort()).toEqual(rules.map(([name]) => name).sort());
});

/**
 * Matches `const NAME: Rule =` or a function that returns a rule. The next test finds inline rules without a
 * type annotation.
 */
const declaresRule =
  /(?:const|let) (\w+): (?:Rule|RuleBySettings)\b|function (\w+)\([^)]*\): (?:Rule|RuleBySettings)\b/g;

it('every rule has a name, and none is written inline', () => {
  const src = join(root, 'src');
  const nameless = readdirSync(src, { recursive: true, encoding: 'utf8' })
    .filter((path) => path.endsWith('.ts'))
    .filter((path) => /\brule: (?:\(|\w+ =>|\{)/.test(readFileSync(join(src, path), 'utf8')));
  expect(nameless).toEqual([]);
});

describe.each(rules)('%s', (_name, rule, model, settings = limits) => {
  it('admits tickets in order', async () => {
    await fc.assert(
      fc.property(cases(settings), ({ older, mine, settings: set }) => {
        fc.pre(verdict(rule, older, mine, set) === true);
        for (const [i, each] of older.entries())
          expect(verdict(rule, older.slice(0, i), each, set)).toBe(true);
      }),
    );
  });

  it('keeps admitting a ticket when any older tickets leave', async () => {
    await fc.assert(
      fc.property(
        cases(settings),
        fc.iterator(fc.boolean(), { minLength: Infinity }),
        ({ older, mine, settings: set }, stays) => {
          fc.pre(verdict(rule, older, mine, set) === true);
          const left = older.filter(() => stays.next().value);
          expect(verdict(rule, left, mine, set)).toBe(true);
        },
      ),
    );
  });

  it('keeps admitting a ticket when any older writers downgrade', async () => {
    await fc.assert(
      fc.property(
        cases(settings),
        fc.iterator(fc.boolean(), { minLength: Infinity }),
        ({ older, mine, settings: set }, changes) => {
          fc.pre(verdict(rule, older, mine, set) === true);
          const changed = older.map((each) => (changes.next().value ? downgraded(each) : each));
          expect(verdict(rule, changed, mine, set)).toBe(true);
        },
      ),
    );
  });

  it('is not affected by newer tickets', async () => {
    await fc.assert(
      fc.property(tickets, settings, fc.nat({ max: 8 }), (all, set, count) => {
        const first = all.slice(0, count);
        const { holders } = divide(rule, { tickets: all, settings: set });
        expect(divide(rule, { tickets: first, settings: set }).holders).toEqual(
          holders.filter((each) => first.includes(each)),
        );
      }),
    );
  });

  it('admits only tickets that may hold concurrently', async () => {
    await fc.assert(
      fc.property(tickets, settings, (all, set) => {
        const { holders } = divide(rule, { tickets: all, settings: set });
        expect(model.mayHoldTogether(holders.map(asModel), limitOf(set))).toBe(true);
      }),
    );
  });

  it('admits the oldest ticket unless it can never be admitted', async () => {
    await fc.assert(
      fc.property(tickets, settings, (all, set) => {
        fc.pre(all.length > 0);
        expect(verdict(rule, [], all[0]!, set)).not.toBe(false);
      }),
    );
  });

  it('agrees with the model', async () => {
    await fc.assert(
      fc.property(cases(settings), ({ older, mine, settings: set }) => {
        const waitQueue = { tickets: [...older, mine].map(asModel), limit: limitOf(set) };
        expect(verdict(rule, older, mine, set) === true).toBe(model.mayPass(waitQueue, asModel(mine)));
      }),
    );
  });
});

describe('permits', () => {
  it('never exceed the limit', async () => {
    await fc.assert(
      fc.property(tickets, limits, (all, set) => {
        const { holders } = divide(withinLimit, { tickets: all, settings: set });
        expect(holders.reduce((sum, each) => sum + weightOf(each), 0)).toBeLessThanOrEqual(limitOf(set));
      }),
    );
  });

  it('are permanently rejected if and only if the request exceeds the limit', async () => {
    await fc.assert(
      fc.property(cases(), ({ older, mine, settings: set }) => {
        expect(verdict(withinLimit, older, mine, set) === 'never').toBe(weightOf(mine) > limitOf(set));
      }),
    );
  });

  it('granted before the limit was lowered stay held, and later requests must fit the new limit', async () => {
    await fc.assert(
      fc.property(tickets, fc.integer({ min: 1, max: 8 }), fc.nat({ max: 8 }), (all, limit, count) => {
        const before = [kv('conclave/semaphore/s/limit', '8', 1n)];
        const { holders } = divide(withinLimit, { tickets: all.slice(0, count), settings: before });
        const changedAt = revisionOf(count) - 1n;
        const after = [
          kv('conclave/semaphore/s/limit', String(limit), changedAt),
          kv(`conclave/semaphore/s/${limitBefore}`, '8', changedAt),
        ];
        const now = dividePermits({ tickets: all, settings: after }).holders;
        const fitting = divide(withinLimit, { tickets: all, settings: after }).holders;
        const expected = all.filter((each, i) => (i < count ? holders : fitting).includes(each));
        expect(now).toEqual(expected);
      }),
    );
  });
});

/** Generates a ticket, the tickets ahead of it, and the settings. */
function cases(settings: Settings = limits): fc.Arbitrary<{
  older: readonly KeyValue[];
  mine: KeyValue;
  settings: readonly KeyValue[];
}> {
  return fc.tuple(tickets, demands, settings).map(([older, demand, set]) => ({
    older,
    mine: ticket(older.length, typeof demand === 'string' ? demand : encodeTicket(holder, 0, demand)),
    settings: set,
  }));
}

function verdict(
  rule: Rule | RuleBySettings,
  older: readonly KeyValue[],
  mine: KeyValue,
  set: readonly KeyValue[],
): boolean | 'never' {
  try {
    return isAdmitted(rule, older, mine, set);
  } catch (error) {
    if (error instanceof ConflictError) return 'never';
    throw error;
  }
}

function downgraded(each: KeyValue): KeyValue {
  const content = readContent(each);
  return content ? { ...each, value: Buffer.from(JSON.stringify({ ...content, mode: 'read' })) } : each;
}

function limitOf([limit]: readonly KeyValue[]): number {
  return Number(Buffer.from(limit?.value ?? []).toString());
}

function asModel(each: KeyValue): Parameters<ModelRule['mayPass']>[1] {
  const content = readContent(each);
  return {
    key: Buffer.from(each.key).toString(),
    create: each.createRevision,
    mode: content?.mode ?? 'write',
    permits: content?.weight ?? Infinity,
  };
}

function ticket(position: number, value: string): KeyValue {
  return kv(`conclave/semaphore/s/t/${position}-1`, value, revisionOf(position));
}

function revisionOf(position: number): bigint {
  return BigInt(10 + 2 * position);
}

function kv(key: string, value: string, revision: bigint): KeyValue {
  return {
    key: Buffer.from(key),
    value: Buffer.from(value),
    createRevision: revision,
    modRevision: revision,
    version: 1n,
    lease: 0n,
  };
}
