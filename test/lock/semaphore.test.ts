import { describe } from 'vitest';
import { memoryBackend } from '../store/backends.js';
import { useVirtualClock } from '../support/virtual-clock.js';
import { semaphoreContract } from './semaphore.contract.js';

useVirtualClock();

describe('a semaphore on the in-memory engine', () => semaphoreContract(memoryBackend));
