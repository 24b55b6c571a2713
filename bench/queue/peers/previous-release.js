// The adapter for the previous release.
import { loadConclave } from '../../comparison/cache.js';
import { previous } from '../../comparison/previous-release.js';
import { openWith } from './conclave-adapter.js';

export const open = (address, name) => openWith(loadConclave(previous.commit).connect, address, name);
