/*
 * Helpers for the tests that run on both stored formats of job queues. A mark is the first statement of a test, a
 * `describe` or a file, and skips those tests on format 2.
 */
import { beforeEach, TestRunner } from 'vitest';
import { selectedFormat } from '../../src/queue/format.js';

/** Returns the expectation for the format that is running, where the design of format 2 changes a behavior. */
export function byFormat<T>(format1: T, format2: T): T {
  return isFormat2() ? format2 : format1;
}

export function isFormat2(): boolean {
  return selectedFormat() === 2;
}

/** Marks tests of a mechanism, key or cost that only format 1 has. They are deleted with it. */
export function assertsFormat1(mechanism: string): void {
  if (!isFormat2()) return;
  const note = `format 1 only: asserts a mechanism, key or cost of format 1 (${mechanism})`; // see scripts/report.js
  const test = TestRunner.getCurrentTest();
  if (test) test.context.skip(note);
  else beforeEach(({ skip }) => skip(note));
}
