import { checkOptions } from '../base/wait.js';
import { checkIntegerRange } from '../base/numbers.js';

export interface BarrierOptions {
  /** The number of parties that must arrive, from 1 to 1000. All clients must specify the same number. */
  readonly parties: number;
}

/** The number of parties is limited because every waiting process is notified of every arrival. */
const maxParties = 1_000;

/** @throws TypeError, RangeError */
export function checkParties(options: BarrierOptions): number {
  checkOptions(options, ['parties'], 'barrier');
  return checkIntegerRange(options.parties, 'parties', { max: maxParties });
}
