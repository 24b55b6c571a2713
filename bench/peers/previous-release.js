// The lock benchmark adapter for the previous release.
import { loadConclave } from '../comparison/cache.js';
import { previous } from '../comparison/previous-release.js';
import { openWith } from './conclave-adapter.js';

export const open = (address, login) => openWith(loadConclave(previous.commit).connect, address, login);
