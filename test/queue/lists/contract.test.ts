import { describe } from 'vitest';
import { memoryBackend } from '../../store/backends.js';
import { useVirtualClock } from '../../support/virtual-clock.js';
import { queueContract } from '../contract/queue.contract.js';

useVirtualClock();

describe('a job queue in format 2 on the in-memory engine', () => queueContract(memoryBackend));
