import { describe } from 'vitest';
import { memoryBackend } from '../store/backends.js';
import { useVirtualClock } from '../support/virtual-clock.js';
import { roundTrips } from './round-trips.js';

useVirtualClock();

describe('round trips of barriers on the in-memory engine', () => roundTrips(memoryBackend));
