import { describe } from 'vitest';
import { memoryBackend } from '../store/backends.js';
import { useVirtualClock } from '../support/virtual-clock.js';
import { mutexContract } from './mutex.contract.js';

useVirtualClock();

describe('a mutex on the in-memory engine', () => mutexContract(memoryBackend));
