import { beforeEach, expect, it } from 'vitest';
import { FairShare } from '../../src/queue/worker/fair-share.js';

let now: number;
let fair: FairShare;

beforeEach(() => {
  now = 0;
  fair = new FairShare(() => now);
});

it('the share is rounded up, and counts processes that were idle in the last second', () => {
  expect(fair.shareOf(10, 4)).toBe(3);
  now = 1_000;
  expect(fair.shareOf(7, 1)).toBe(2);
  now = 1_001;
  expect(fair.shareOf(7, 1)).toBe(7);
});

it('a process yields to idle peers after a successful claim, until it has queued behind them', () => {
  fair.claimed(0, 1, false);
  expect(fair.shouldYield(2)).toBe(false);
  fair.claimed(1, 1, false);
  expect([fair.shouldYield(2), fair.shouldYield(0)]).toEqual([true, false]);
  fair.queued();
  expect(fair.shouldYield(2)).toBe(false);
});

it('stalled peers get no share for 15 s', () => {
  fair.claimed(1, 1, false);
  fair.peersStalled();
  now = 14_999;
  expect([fair.shouldYield(1), fair.shareOf(10, 2)]).toEqual([false, 10]);
  now = 15_000;
  expect([fair.shouldYield(1), fair.shareOf(10, 2)]).toEqual([true, 5]);
});

it('a claim tries extra candidates for a second after it lost a race', () => {
  fair.claimed(1, 2, false);
  expect([fair.candidatesFor(1), fair.candidatesFor(5)]).toEqual([8, 15]);
  now = 1_000;
  expect(fair.candidatesFor(5)).toBe(5);
});

it('a process reads ahead only while it is busy and no peer is idle', () => {
  fair.claimed(1, 1, false);
  expect(fair.shouldReadAhead).toBe(false);
  now = 99;
  fair.claimed(1, 1, false);
  expect(fair.shouldReadAhead).toBe(true);
  fair.shareOf(1, 2);
  expect(fair.shouldReadAhead).toBe(false);
});

it('only a large claim pauses after losing its jobs, for longer each time and at most 250 ms', () => {
  const pauses = Array.from({ length: 4 }, () => {
    fair.claimed(0, 50, false);
    return fair.maxPauseMs(50, 2);
  });
  expect(pauses).toEqual([8, 16, 32, 32]);
  expect(fair.maxPauseMs(50, 5_000)).toBe(250);
  expect(fair.maxPauseMs(24, 2)).toBe(0);
});

it('a large claim is flat again as soon as one has got all its jobs', () => {
  fair.claimed(49, 50, false);
  expect(fair.isContended(50)).toBe(true);
  fair.claimed(50, 50, false);
  expect(fair.isContended(50)).toBe(false);
  expect(fair.isContended(1)).toBe(true);
});

it('a small claim between large ones reads ahead for a large one', () => {
  expect(fair.readAheadFor(1, 50)).toBe(4);
  fair.claimed(49, 49, false);
  expect(fair.readAheadFor(1, 50)).toBe(50);
});
