import { describe } from 'vitest';
import { memoryBackend } from '../store/backends.js';
import { useVirtualClock } from '../support/virtual-clock.js';
import { latchContract } from './latch.contract.js';

useVirtualClock();

describe('a latch on the in-memory engine', () => latchContract(memoryBackend));
