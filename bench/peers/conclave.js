// The lock benchmark adapter for the current Conclave.
import { connect } from 'conclave';
import { openWith } from './conclave-adapter.js';

export const open = (address, login) => openWith(connect, address, login);
