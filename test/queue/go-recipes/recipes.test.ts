import { describe } from 'vitest';
import { memoryBackend } from '../../store/backends.js';
import { useVirtualClock } from '../../support/virtual-clock.js';
import { recipes } from './recipe.contract.js';

useVirtualClock();

describe("Go's queues on the in-memory engine", () => recipes(memoryBackend));
