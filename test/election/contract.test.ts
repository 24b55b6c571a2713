import { describe } from 'vitest';

import { memoryBackend } from '../store/backends.js';
import { useVirtualClock } from '../support/virtual-clock.js';
import { elections } from './contract.js';

useVirtualClock();

describe('an election on the in-memory engine', () => elections(memoryBackend));
