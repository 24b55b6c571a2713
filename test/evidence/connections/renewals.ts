import { subscribe, unsubscribe } from 'node:diagnostics_channel';

import type { DiagnosticEvents } from '../../../src/index.js';

/** Resolves when an endpoint next responds to a lease renewal. */
export function renewed(endpoint: string): Promise<void> {
  return new Promise((resolve) => {
    const onRenewal = (message: unknown): void => {
      if ((message as DiagnosticEvents['conclave:keep-alive']).endpoint !== endpoint) return;
      unsubscribe('conclave:keep-alive', onRenewal);
      resolve();
    };
    subscribe('conclave:keep-alive', onRenewal);
  });
}
