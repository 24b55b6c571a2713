import { describe } from 'vitest';
import { memoryBackend } from '../store/backends.js';
import { useVirtualClock } from '../support/virtual-clock.js';
import { multiLockContract } from './multi-lock.contract.js';

useVirtualClock();

describe('a multi-lock on the in-memory engine', () => multiLockContract(memoryBackend));
