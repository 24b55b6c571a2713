// The lock benchmark adapter for the checkout.
import { loadConclave } from '../comparison/builds.js';
import { openWith } from './conclave-adapter.js';

export const open = (address, login) => openWith(loadConclave('checkout').connect, address, login);
