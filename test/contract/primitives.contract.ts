import { batchingContract } from './batching.contract.js';
import { callOrderContract } from './call-order.contract.js';
import { costContract } from './cost.contract.js';
import { deletedKeyContract } from './deleted-key.contract.js';
import { duplicateContract } from './duplicate.contract.js';
import { interruptionContract } from './interruption.contract.js';
import { rejectedWriteContract } from './rejected-write.contract.js';
import type { Backend } from './fixture.js';

/** Runs every row of rows.ts through the seven kinds of fault. */
export function primitivesContract(backend: Backend): void {
  interruptionContract(backend);
  rejectedWriteContract(backend);
  callOrderContract(backend);
  deletedKeyContract(backend);
  duplicateContract(backend);
  costContract(backend);
  batchingContract(backend);
}
