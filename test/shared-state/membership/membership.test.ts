import { describe } from 'vitest';
import { memoryBackend } from '../../store/backends.js';
import { useVirtualClock } from '../../support/virtual-clock.js';
import { membershipContract } from './membership.contract.js';

useVirtualClock();

describe('on the in-memory engine', () => membershipContract(memoryBackend));
