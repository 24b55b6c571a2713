// The lock benchmark adapter for the current Conclave.
import { connect } from 'conclave';
import { openWith } from './any-conclave.js';

export const open = (address, login) => openWith(connect, address, login);
