import { describe } from 'vitest';
import { memoryBackend } from '../../store/backends.js';
import { useVirtualClock } from '../../support/virtual-clock.js';
import { configContract } from './config.contract.js';

useVirtualClock();

describe('live configuration on the in-memory engine', () => configContract(memoryBackend));
