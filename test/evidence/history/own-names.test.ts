import { expect, it } from 'vitest';
import { mutex } from '../workload/mutex.js';
import { Stage } from './stories/stage.js';

/**
 * Builds a history from steps: `a+` acquires the lock and `a-` releases it. Each client reuses its ticket
 * name.
 */
function story(steps: string): Stage {
  const stage = new Stage(1);
  const tokens = new Map<string, number>();
  for (const [client = '', step] of steps.split(' ')) {
    const key = `conclave/lock/m/${client}-1`;
    const input = step === '+' ? {} : { key, token: tokens.get(client) };
    const id = stage.invoke(client, step === '+' ? 'acquire' : 'release', 'm', input);
    stage.now++;
    if (step === '+') tokens.set(client, stage.put(key, { v: 1 }, client));
    else stage.delete(key);
    stage.now++;
    stage.return(id, 'ok', step === '+' ? { key, token: tokens.get(client) } : {});
    stage.now++;
  }
  return stage;
}

const broken = ({ entries, changes }: Stage): string[] =>
  mutex.judge({ entries, changes, namespace: 'conclave', ttlMs: 2_000 }).map(({ rule }) => rule);

it('checks successive tickets with the same name separately', () => {
  expect(broken(story('a+ a- b+ b- a+ a- a+ a- b+ b-'))).toEqual([]);
  expect(broken(story('a+ a- b+ b- a+ b+ a- b-'))).toEqual(expect.arrayContaining(['I1', 'I4']));
});
