import type { Telemetry } from './telemetry.js';

/** Records metrics for the health of this process's sessions and etcd connection. */
export function observeSessions(telemetry: Telemetry): void {
  telemetry.onEvent('conclave:keep-alive', ({ latencyMs }) =>
    telemetry.instruments.renewals.record(latencyMs / 1_000),
  );
  telemetry.onEvent('conclave:event-loop-lag', ({ lagMs }) =>
    telemetry.instruments.lags.record(lagMs / 1_000),
  );
  telemetry.onEvent('conclave:retry', () => telemetry.instruments.retries.add(1));
  telemetry.onEvent('conclave:other-store', () => telemetry.instruments.replacements.add(1));
  telemetry.onEvent('conclave:session-lost', ({ reason }) =>
    telemetry.instruments.losses.add(1, { 'conclave.session.reason': reason }),
  );
}
