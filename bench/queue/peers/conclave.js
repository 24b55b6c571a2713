// The adapter for the current Conclave.
import { connect } from 'conclave';
import { openWith } from './any-conclave.js';

export const open = (address, name) => openWith(connect, address, name);
