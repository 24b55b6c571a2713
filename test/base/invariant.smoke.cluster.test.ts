import { invariantContract } from './invariant.contract.js';

invariantContract();
