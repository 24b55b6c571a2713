import { describe } from 'vitest';
import { memoryBackend } from '../store/backends.js';
import { useVirtualClock } from '../support/virtual-clock.js';
import { gateContract } from './gate.contract.js';

useVirtualClock();

describe('a gate on the in-memory engine', () => gateContract(memoryBackend));
