// The adapter for the current Conclave.
import { connect } from 'conclave';
import { openWith } from './conclave-adapter.js';

export const open = (address, name, task) => openWith(connect, address, name, task);
