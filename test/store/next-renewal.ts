import { subscribe, unsubscribe } from 'node:diagnostics_channel';

/** Resolves when a session of this process is next renewed. */
export function nextRenewal(): Promise<void> {
  return new Promise((resolve) => {
    const onRenewal = (): void => {
      unsubscribe('conclave:keep-alive', onRenewal);
      resolve();
    };
    subscribe('conclave:keep-alive', onRenewal);
  });
}
