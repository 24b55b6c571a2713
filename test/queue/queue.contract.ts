import { describe } from 'vitest';
import { Stage } from '../lock/harness.js';
import type { Backend } from '../store/contract.js';
import { controlContract } from './control.contract.js';
import { deliveryContract } from './delivery.contract.js';
import { endsContract } from './outcomes.contract.js';
import { enqueueContract } from './enqueue.contract.js';
import { flowContract } from './flow.contract.js';
import { workContract } from './work.contract.js';

/** Tests the guarantees that a job queue gives on every backend. */
export function queueContract(start: () => Promise<Backend>): void {
  const stage = Stage.on(start);
  describe('enqueue', () => enqueueContract(stage));
  describe('a delivery', () => deliveryContract(stage));
  describe('a job with dependencies', () => flowContract(stage));
  describe('work', () => workContract(stage));
  describe('a queue', () => controlContract(stage));
  describe('the outcome of a job', () => endsContract(stage));
}
