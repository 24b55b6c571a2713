import { describe } from 'vitest';

import { memoryBackend } from '../../../store/backends.js';
import { useVirtualClock } from '../../../support/virtual-clock.js';
import { requestReleaseContract } from './contract.js';

useVirtualClock();

describe('requestRelease and forceRelease on the in-memory engine', () =>
  requestReleaseContract(memoryBackend));
