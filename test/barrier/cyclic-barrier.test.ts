import { describe } from 'vitest';
import { memoryBackend } from '../store/backends.js';
import { useVirtualClock } from '../support/virtual-clock.js';
import { cyclicBarrierContract } from './cyclic-barrier.contract.js';

useVirtualClock();

describe('a cyclic barrier on the in-memory engine', () => cyclicBarrierContract(memoryBackend));
