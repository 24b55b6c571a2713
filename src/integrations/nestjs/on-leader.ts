import { checkOptions } from '../../base/wait.js';
import type { LeadOptions } from '../../index.js';
import { handlerDecorator } from './handler.js';

export type OnLeaderOptions = Pick<LeadOptions, 'value' | 'priority' | 'pauseMs'>;

/**
 * Calls a method with the `Leadership` whenever this replica becomes the leader, as `election.lead` does. The
 * replica leads until the method returns, and the method should return when `leadership.stopping` aborts. If
 * it throws, the error is logged and the replica campaigns again.
 */
export function OnLeader(election: string, options: OnLeaderOptions = {}): MethodDecorator {
  checkOptions(options, ['value', 'priority', 'pauseMs'], '@OnLeader');
  const { value = '', priority = 0 } = options; // `lead` validates these only when it campaigns
  if (typeof value !== 'string') throw new TypeError('@OnLeader: value must be a string');
  if (!Number.isFinite(priority)) throw new TypeError('@OnLeader: priority must be a finite number');
  return handlerDecorator('@OnLeader', election, ({ conclave, call, onError }) => [
    (loopOptions) => conclave.election(election).lead(call, { ...options, ...loopOptions, onError }),
  ]);
}
