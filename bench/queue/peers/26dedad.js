// The adapter for Conclave 0.2.
import { loadConclave } from '../../comparison/cache.js';
import { openWith } from './conclave-adapter.js';

export const open = (address, name) => openWith(loadConclave('26dedad').connect, address, name);
