import { describe } from 'vitest';
import { Harness } from '../../lock/harness.js';
import type { Backend } from '../../store/contract.js';
import { controlContract } from './control.contract.js';
import { deliveryContract } from './delivery.contract.js';
import { outcomesContract } from './outcomes.contract.js';
import { enqueueContract } from './enqueue.contract.js';
import { flowContract } from './flow.contract.js';
import { workContract } from './work.contract.js';

/** Tests the guarantees that a job queue gives on every backend. */
export function queueContract(start: () => Promise<Backend>): void {
  const harness = Harness.on(start);
  describe('enqueue', () => enqueueContract(harness));
  describe('a delivery', () => deliveryContract(harness));
  describe('a job with dependencies', () => flowContract(harness));
  describe('work', () => workContract(harness));
  describe('a queue', () => controlContract(harness));
  describe('the outcome of a job', () => outcomesContract(harness));
}
