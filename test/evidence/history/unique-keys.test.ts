import { expect, it } from 'vitest';
import { mutex } from '../workload/mutex.js';
import { HistoryBuilder } from './synthetic/history-builder.js';

/**
 * Builds a history from steps: `a+` acquires the lock and `a-` releases it. Each client reuses its ticket
 * name.
 */
function history(steps: string): HistoryBuilder {
  const builder = new HistoryBuilder(1);
  const tokens = new Map<string, number>();
  for (const [client = '', step] of steps.split(' ')) {
    const key = `conclave/lock/m/${client}-1`;
    const input = step === '+' ? {} : { key, token: tokens.get(client) };
    const id = builder.invoke(client, step === '+' ? 'acquire' : 'release', 'm', input);
    builder.now++;
    if (step === '+') tokens.set(client, builder.put(key, { v: 1 }, client));
    else builder.delete(key);
    builder.now++;
    builder.return(id, 'ok', step === '+' ? { key, token: tokens.get(client) } : {});
    builder.now++;
  }
  return builder;
}

const broken = ({ entries, changes }: HistoryBuilder): string[] =>
  mutex.check({ entries, changes, namespace: 'conclave', ttlMs: 2_000 }).map(({ rule }) => rule);

it('checks successive tickets with the same name separately', () => {
  expect(broken(history('a+ a- b+ b- a+ a- a+ a- b+ b-'))).toEqual([]);
  expect(broken(history('a+ a- b+ b- a+ b+ a- b-'))).toEqual(expect.arrayContaining(['I1', 'I4']));
});
