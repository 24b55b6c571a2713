import { describe } from 'vitest';
import { memoryBackend } from '../store/backends.js';
import { useVirtualClock } from '../support/virtual-clock.js';
import { doubleBarrierContract } from './double-barrier.contract.js';

useVirtualClock();

describe('a double barrier on the in-memory engine', () => doubleBarrierContract(memoryBackend));
