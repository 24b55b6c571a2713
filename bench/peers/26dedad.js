// The lock benchmark adapter for Conclave 0.2.
import { loadConclave } from '../comparison/cache.js';
import { openWith } from './conclave-adapter.js';

export const open = (address, login) => openWith(loadConclave('26dedad').connect, address, login);
