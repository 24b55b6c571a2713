import { describe } from 'vitest';
import { memoryBackend } from '../../store/backends.js';
import { useVirtualClock } from '../../support/virtual-clock.js';
import { counterContract } from './counter.contract.js';

useVirtualClock();

describe('counters on the in-memory engine', () => counterContract(memoryBackend));
