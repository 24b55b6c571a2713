import { systemRuntime } from '../../src/base/runtime.js';
import { RestorableEngine } from '../support/restorable-engine.js';
import { useVirtualClock } from '../support/virtual-clock.js';
import { testLiveRestores } from './live-restore.contract.js';

useVirtualClock(50);

testLiveRestores(['behind', 'overtaken', 'bumped'], () =>
  Promise.resolve(new RestorableEngine(systemRuntime)),
);
