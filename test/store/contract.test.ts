import { describe } from 'vitest';

import { useVirtualClock } from '../support/virtual-clock.js';
import { memoryBackend } from './backends.js';
import { storeContract } from './contract.js';

useVirtualClock();

describe('the store on the in-memory engine', () => storeContract(memoryBackend));
