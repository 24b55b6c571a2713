import { describe } from 'vitest';

import { useVirtualClock } from '../../support/virtual-clock.js';
import { memoryBackend } from '../backends.js';
import { groupCommitContract } from './group-commit.contract.js';

useVirtualClock();

describe('group commit on the in-memory engine', () => groupCommitContract(memoryBackend, 100));
