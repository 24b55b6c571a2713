import { describe, expect, it } from 'vitest';
import { VirtualClock } from '../../src/testing/index.js';

function logTo(log: string[], clock: VirtualClock): (description: string) => () => void {
  return (description) => () => log.push(`${description}@${clock.now()}`);
}

describe('a virtual clock', () => {
  it('fires timers by due time, and breaks ties by the order in which they were set', async () => {
    const clock = new VirtualClock();
    const log: string[] = [];
    const record = logTo(log, clock);
    clock.setTimer(20, record('c'));
    clock.setTimer(10, record('a'));
    clock.setTimer(10, record('b'));

    await clock.advance(100);

    expect(log).toEqual(['a@10', 'b@10', 'c@20']);
    expect(clock.now()).toBe(100);
  });

  it('does not fire a timer that is canceled or not yet due', async () => {
    const clock = new VirtualClock();
    const log: string[] = [];
    clock.setTimer(11, logTo(log, clock)('late'));
    clock.setTimer(5, logTo(log, clock)('cancelled')).cancel();

    await clock.advance(10);
    expect(log).toEqual([]);

    await clock.advance(1);
    expect(log).toEqual(['late@11']);
  });

  it('settles all promises between two timers that are due at the same time', async () => {
    const clock = new VirtualClock();
    const log: string[] = [];
    const record = logTo(log, clock);
    const manyAwaits = async (): Promise<void> => {
      for (let i = 0; i < 50; i++) await Promise.resolve();
      record('after many awaits')();
    };
    clock.setTimer(10, () => void manyAwaits());
    clock.setTimer(10, record('second'));

    await clock.advance(10);

    expect(log).toEqual(['after many awaits@10', 'second@10']);
  });

  it('fires a timer set by another timer if it becomes due in the same advance', async () => {
    const clock = new VirtualClock();
    const log: string[] = [];
    clock.setTimer(10, () => clock.setTimer(5, logTo(log, clock)('nested')));

    await clock.advance(15);

    expect(log).toEqual(['nested@15']);
  });

  it('runs concurrent advances sequentially', async () => {
    const clock = new VirtualClock();
    const log: string[] = [];
    clock.setTimer(10, logTo(log, clock)('x'));

    await Promise.all([clock.advance(5), clock.advance(5), clock.advance(5)]);

    expect(clock.now()).toBe(15);
    expect(log).toEqual(['x@10']);
  });

  it('runs soon() callbacks without being advanced', async () => {
    const clock = new VirtualClock();
    await new Promise<void>((resolve) => clock.soon(resolve));
    expect(clock.now()).toBe(0);
  });

  it('rejects advance() if a timer throws', async () => {
    const clock = new VirtualClock();
    clock.setTimer(1, () => {
      throw new Error('from the timer');
    });
    await expect(clock.advance(1)).rejects.toThrow('from the timer');
  });

  it('reaches a deadline, however small the remaining delay is', async () => {
    const clock = new VirtualClock();
    await clock.advance(66_046 + 1 / 3);
    const until = clock.now() + 1e-11;
    const wait = (): void => {
      if (clock.now() < until) clock.setTimer(1e-13, wait);
    };
    wait();
    await clock.advance(1);
    expect(clock.nextAt).toBeUndefined();
  });

  it('rejects a negative or infinite advance', () => {
    const clock = new VirtualClock();
    expect(() => clock.advance(-1)).toThrow(RangeError);
    expect(() => clock.advance(Infinity)).toThrow(RangeError);
  });

  it('detects an infinite loop of timers', async () => {
    let drains = 0;
    const clock = new VirtualClock(async () => {
      drains++;
    });
    const again = (): void => void clock.setTimer(0, again);
    again();
    await expect(clock.advance(1)).rejects.toThrow(/timers/);
    expect(drains).toBeGreaterThan(1_000);
  });
});
