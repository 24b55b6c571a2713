import { breaks } from './breaks.js';
import type { EnduranceTest } from './endurance.js';
import { farBehindOn } from './far-behind.js';
import { idleOn } from './idle.js';
import { many } from './many.js';

/**
 * The scenarios of one row run concurrently even in the long run, because they spend most of their time
 * waiting.
 */
export const enduranceTests: readonly (readonly EnduranceTest[])[] = [
  [idleOn('3.5'), idleOn('3.6'), breaks],
  [many],
  [farBehindOn('3.6')],
];
