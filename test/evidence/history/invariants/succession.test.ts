import { describe, expect, it } from 'vitest';
import { successionOf } from '../candidacies.js';
import type { Facts } from '../record.js';
import { HistoryBuilder } from '../synthetic/history-builder.js';
import { checkSuccession } from './succession.js';

interface CandidateState {
  readonly call: string;
  readonly hasCallback: boolean;
  /** The key with which it joined, which transfers name. */
  readonly listed: string;
  key: string;
  token: number;
}

/** Writes the history of an election step by step. Each candidate has its own session. */
class Script {
  readonly #builder = new HistoryBuilder(1);
  readonly #candidates = new Map<string, CandidateState>();

  join(who: string, { priority = 0, call = 'campaign' } = {}): this {
    const id = this.#next().invoke(who, call, 'e', { value: who, priority });
    this.#next().put(`conclave/session/${who}`, '', who);
    const key = `conclave/election/e/${who}-0`;
    const token = this.#next().put(key, { value: who }, who);
    this.#candidates.set(who, { call: id, hasCallback: call === 'lead', listed: key, key, token });
    return this;
  }

  /** Exchanges a ticket for one at the back, in one transaction. */
  requeue(who: string): this {
    const candidate = this.#of(who);
    const builder = this.#next();
    builder.delete(candidate.key);
    candidate.key = `conclave/election/e/${who}-${builder.revision--}`;
    candidate.token = builder.put(candidate.key, { value: who }, who);
    return this;
  }

  elect(who: string): this {
    const { call, hasCallback, key, token } = this.#of(who);
    const id = hasCallback ? this.#next().invoke(who, 'acquire', 'e') : call;
    this.#next().return(id, 'ok', { key, token });
    return this;
  }

  /** @param concurrent runs between the call and its result */
  transfer(who: string, to: string, error?: string, concurrent?: () => void): this {
    const id = this.#invoke(who, 'transfer', { to: this.#of(to).listed });
    concurrent?.();
    return this.#settle(id, error);
  }

  call(who: string, call: 'resign' | 'end' | 'close'): this {
    return this.#settle(this.#invoke(who, call));
  }

  giveUp(who: string): this {
    return this.#settle(this.#of(who).call, 'WAIT_TIMEOUT');
  }

  remove(who: string): this {
    this.#next().delete(this.#of(who).key);
    return this;
  }

  resign(who: string): this {
    return this.call(who, 'resign').remove(who);
  }

  expire(who: string): this {
    this.#next().delete(this.#of(who).key, `conclave/session/${who}`);
    return this;
  }

  get violated(): string[] {
    const { entries, changes } = this.#builder;
    const succession = successionOf({ entries, changes, namespace: 'conclave' }, 'e');
    return checkSuccession(succession).map(({ rule }) => rule);
  }

  #invoke(who: string, call: string, input: Facts = {}): string {
    const own = call === 'close' ? { value: who } : { token: this.#of(who).token };
    return this.#next().invoke(who, call, 'e', { ...own, ...input });
  }

  #settle(id: string, error?: string): this {
    const { entries, now: at } = this.#next();
    const result = error === undefined ? { outcome: 'ok' as const } : { outcome: 'no' as const, error };
    entries.push({ kind: 'return', at, id, output: {}, ...result });
    return this;
  }

  #of(who: string): CandidateState {
    return this.#candidates.get(who)!;
  }

  #next(): HistoryBuilder {
    this.#builder.now++;
    return this.#builder;
  }
}

/** Returns an election in which `a` leads, and `b` and then `c` wait. */
function abc(call = 'campaign'): Script {
  return new Script().join('a', { call }).elect('a').join('b').join('c');
}

describe('a transfer that resolved', () => {
  it('must make its target the next leader, even if the target has a new ticket', () => {
    expect(abc().requeue('b').transfer('a', 'c').remove('a').elect('c').violated).toEqual([]);
    expect(abc().requeue('c').transfer('a', 'c').remove('a').elect('b').violated).toEqual(['transfer']);
  });

  it('is not checked once its target has given up, left or lost its session', () => {
    for (const step of ['giveUp', 'remove', 'expire'] as const)
      expect(abc().transfer('a', 'c').remove('a')[step]('c').elect('b').violated).toEqual([]);
  });

  it('is checked if its target gives up only after another candidate was elected', () => {
    expect(abc().transfer('a', 'c').remove('a').elect('b').giveUp('c').violated).toEqual(['transfer']);
  });

  it('must have had a target that was still a candidate', () => {
    expect(abc().remove('c').transfer('a', 'c').violated).toEqual(['transfer']);
    expect(abc('lead').transfer('a', 'c').remove('c').transfer('a', 'c').violated).toEqual([]);
  });
});

describe('a transfer that rejected', () => {
  it('must not make its target the next leader, unless the leadership ended during the call', () => {
    const rejected = (): Script => abc().requeue('b').transfer('a', 'c', 'WAIT_TIMEOUT');
    expect(rejected().requeue('c').resign('a').elect('b').violated).toEqual([]);
    expect(rejected().resign('a').elect('c').violated).toEqual(['order']);
    expect(rejected().expire('a').elect('c').violated).toEqual(['order']);
    expect(abc().requeue('b').expire('a').transfer('a', 'c', 'HOLD_LOST').elect('c').violated).toEqual([]);
  });

  it('must leave its caller the leader', () => {
    const rejected = (): Script => abc().transfer('a', 'b', 'WAIT_TIMEOUT');
    expect(rejected().remove('a').call('a', 'resign').violated).toEqual(['transfer']);
    expect(rejected().call('a', 'close').remove('a').violated).toEqual([]);
    expect(rejected().expire('a').violated).toEqual([]);
  });

  it('must not miss a target that waits', () => {
    expect(abc().requeue('b').transfer('a', 'b', 'NOT_FOUND').violated).toEqual(['transfer']);
    const script = abc();
    expect(script.transfer('a', 'b', 'NOT_FOUND', () => script.remove('b')).violated).toEqual([]);
  });

  it('must not have rejected because its callback was signaled to stop', () => {
    expect(abc('lead').call('a', 'close').transfer('a', 'b', 'CLOSED').violated).toEqual(['transfer']);
    expect(abc('lead').call('a', 'end').transfer('a', 'b', 'CLOSED').violated).toEqual([]);
  });
});

describe('a callback', () => {
  it('must return before the next leader is elected, unless its session was lost', () => {
    expect(abc('lead').call('a', 'resign').call('a', 'end').remove('a').elect('b').violated).toEqual([]);
    expect(abc('lead').resign('a').elect('b').call('a', 'end').violated).toEqual(['overlap']);
    expect(abc('lead').expire('a').elect('b').call('a', 'end').violated).toEqual([]);
  });
});

describe('the order of leaders', () => {
  it('is the order of arrival among equal priorities, regardless of the order of the tickets', () => {
    const overtaken = (): Script => abc().join('p', { priority: 1 }).requeue('c').requeue('b');
    const afterP = (script: Script): Script => script.resign('a').elect('p').resign('p');
    expect(afterP(overtaken()).elect('c').violated).toEqual(['order']);
    expect(afterP(overtaken().requeue('c')).elect('b').violated).toEqual([]);
    expect(afterP(overtaken().giveUp('b')).elect('c').violated).toEqual([]);
  });

  it('puts a higher priority first, unless the next candidate had no time to yield', () => {
    const joined = (): Script => abc().remove('c').join('p', { priority: 1 });
    expect(joined().resign('a').elect('b').violated).toEqual([]);
    expect(joined().requeue('b').requeue('p').resign('a').elect('b').violated).toEqual(['order']);
  });
});
