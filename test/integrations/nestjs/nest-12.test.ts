import { nestContract } from './nest.contract.js';

nestContract();
