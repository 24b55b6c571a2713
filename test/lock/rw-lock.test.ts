import { describe } from 'vitest';
import { memoryBackend } from '../store/backends.js';
import { useVirtualClock } from '../support/virtual-clock.js';
import { rwLockContract } from './rw-lock.contract.js';

useVirtualClock();

describe('a read/write lock on the in-memory engine', () => rwLockContract(memoryBackend));
