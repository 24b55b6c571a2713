import { expect, it } from 'vitest';
import { livesOf } from '../lives.js';
import { operationsOf, type Return } from '../record.js';
import { Stage } from '../stories/stage.js';
import { judgeOwnPlaces, judgeSharedPlaces } from './places.js';

const line = 'conclave/lock/m/';
const sessions = 'conclave/session/';

/** The history of one process, with its tasks and tickets. */
class Story extends Stage {
  readonly #tokens = new Map<string, number>();

  constructor() {
    super(1);
    this.put(`${sessions}a`, {}, 'a');
  }

  /**
   * Starts an `acquire` in a new task.
   *
   * @returns a function that completes the call
   */
  ask(input = {}): (outcome: Return['outcome'], ticket?: string) => void {
    this.now += 100;
    const id = this.invoke('c', 'acquire', 'm', input);
    return (outcome, ticket) => {
      this.now += 100;
      this.return(
        id,
        outcome,
        ticket === undefined ? {} : { key: line + ticket, token: this.#tokens.get(ticket) },
      );
    };
  }

  take(ticket: string): void {
    this.now += 100;
    this.#tokens.set(ticket, this.put(line + ticket, { holder: { name: 'c' } }, 'a'));
  }

  leave(ticket: string): void {
    this.now += 100;
    this.delete(line + ticket);
  }

  judge(judge: typeof judgeOwnPlaces): string[] {
    const { entries, changes } = this;
    const evidence = { entries, lives: livesOf(changes), operations: operationsOf(entries), line, sessions };
    return judge(evidence).map(({ what }) => /place (\S+)/.exec(what)?.[1]?.slice(line.length) ?? what);
  }
}

it('detects a process that gives up its shared position while one of its tasks still waits', () => {
  const story = new Story();
  const first = story.ask();
  story.take('kept');
  const second = story.ask();
  first('no');
  const third = story.ask();
  second('no');
  story.leave('kept'); // although the third task still waits
  story.take('next');
  third('ok', 'next');
  story.leave('next');
  expect(story.judge(judgeSharedPlaces)).toEqual(['kept']);
});

it('accepts the deletion of a ticket that had no waiter, was granted, or was lost with its session', () => {
  const story = new Story();
  const alone = story.ask();
  story.take('alone');
  alone('no');
  const late = story.ask(); // while the ticket is being deleted
  story.leave('alone');
  story.take('held');
  late('ok', 'held');
  const next = story.ask();
  story.leave('held');
  const trying = story.ask({ tries: true });
  next('no');
  story.take('tried');
  story.leave('tried');
  trying('no');
  story.ask();
  story.take('lost');
  story.ask();
  story.delete(`${sessions}a`, `${line}lost`);
  expect(story.judge(judgeSharedPlaces)).toEqual([]);
  expect(story.judge(judgeOwnPlaces)).toEqual([]);
});

it('detects a task that loses its own position before it gives up', () => {
  const story = new Story();
  const [first, second] = [story.ask(), story.ask()];
  story.take('first');
  story.take('second');
  first('no');
  story.leave('first');
  story.leave('second'); // although the task still waits
  story.take('again');
  second('ok', 'again');
  expect(story.judge(judgeOwnPlaces)).toEqual(['second']);
});

it.each([
  ['AUTH', []],
  ['WAIT_TIMEOUT', ['a']],
])('judges the deletion of a shared position after one task has failed with %s', (error, expected) => {
  const story = new Story();
  const id = story.invoke('c', 'acquire', 'm', {});
  story.ask();
  story.take('a');
  story.now += 100;
  story.entries.push({ kind: 'return', at: story.now, id, outcome: 'no', output: {}, error });
  story.leave('a');
  expect(story.judge(judgeSharedPlaces)).toEqual(expected);
});

it.each([
  [0, []],
  [100, ['a']],
])('judges a deletion %i ms before a crash that hides the end of the call', (ms, expected) => {
  const story = new Story();
  story.ask();
  story.take('a');
  story.leave('a');
  story.now += ms;
  story.note('nemesis', 'sudden crash', 'run', {});
  expect(story.judge(judgeOwnPlaces)).toEqual(expected);
});
