import { describe } from 'vitest';

import { useVirtualClock } from '../../support/virtual-clock.js';
import { atomicallyContract } from './atomically.contract.js';
import { memoryBackend } from '../backends.js';

useVirtualClock();

describe('atomically on the in-memory engine', () => atomicallyContract(memoryBackend));
